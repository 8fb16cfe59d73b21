/** Time for pending file operations at the end of the process, ms. */
const FILES_MS = 2_000
const FILES_POLL_MS = 10

/**
 * Exits with this status. Node.js then waits for pending file operations, forever if a disk or
 * network file system hangs, so the process is killed after 2 s.
 */
export function endProcess(status: number): void {
  const untilMs = performance.now() + FILES_MS
  const poll = (): void => {
    if (!process.getActiveResourcesInfo().some(name => name.startsWith('FSReq')))
      process.exit(status)
    if (performance.now() >= untilMs) process.kill(process.pid, 'SIGKILL')
    setTimeout(poll, FILES_POLL_MS)
  }
  poll()
}
