/** Ignores an unreadable sector: it is damage like any other and does not stop the node. */
export function ignoreUnreadable(error: unknown): void {
  if ((error as NodeJS.ErrnoException).code !== 'EIO') throw error
}
