/** The machine that the process runs on. */
export interface Host {
  /** Host name, or '' if there is none. A container gets a new one whenever it is recreated. */
  name(): string
  /**
   * Returns an identifier of the current boot: it changes with every reset or power loss, not with
   * restarts of the process. In a container it is the host's. Empty if unknown.
   */
  bootId(): Promise<string>
  /** Memory of the machine, or the limit of the container, bytes. */
  memoryBytes(): number
  /** Maximum number of open files and connections of the process. */
  openFilesMax(): number
  /** Time for which the event loop has not been idle since the start of the process, ms. */
  busyMs(): number
}

/**
 * Descriptors for a server's own files, except consume queues, and for its outgoing connections.
 */
const OWN_FILES = 512
/** Fraction of all descriptors reserved for consume queues. */
export const QUEUE_FILES_SHARE = 1 / 4

/** An account may have this multiple of the connections that remain free: alone, 7/8 of all. */
export const CONNECTIONS_FACTOR = 7

/**
 * Returns the maximum number of client connections. The other descriptors are reserved: without
 * one, the server could not even create the next log segment. `queueFilesShare` is 0 for a server
 * without a store.
 */
export function clientConnectionsMax(host: Host, queueFilesShare = QUEUE_FILES_SHARE): number {
  const files = host.openFilesMax()
  return Math.floor(Math.max(files * (1 - queueFilesShare) - OWN_FILES, files / 8))
}
