/**
 * Returns a function of the C library that Node.js does not offer, by its declaration in C.
 * Resolves to null if the foreign function interface is not installed, or the system has no such
 * function.
 */
export async function systemFunction<F>(declaration: string): Promise<F | null> {
  try {
    const { default: koffi } = await import('koffi')
    return koffi.load(null).func(declaration) as F
  } catch {
    return null
  }
}
