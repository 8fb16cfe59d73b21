import process from 'node:process'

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

/** Wraps `systemFunction` for callers that rely on the constants and layouts of 64-bit Linux. */
export async function linuxFunction<F>(declaration: string): Promise<F | null> {
  const isKnown = process.platform === 'linux' && ['x64', 'arm64'].includes(process.arch)
  return isKnown ? await systemFunction<F>(declaration) : null
}

export type SystemCall = (...args: unknown[]) => number
