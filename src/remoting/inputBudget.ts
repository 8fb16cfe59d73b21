import { FairSemaphore, StallDetector } from '../platform/index.ts'
import type { RemotingLimits } from './limits.ts'
import type { OwnedConnection } from './types.ts'

/** Smaller frames never wait. */
const LARGE_FRAME_BYTES_MIN = 64 * 1024
/** Size of a read that may begin a frame which has to wait. */
export const SMALL_READ_BYTES = 8 * 1024

/** The unhandled input of one connection. */
export interface InputUsage {
  readonly connection: OwnedConnection
  bytes: number
  reservation: Reservation | null
}

interface Reservation {
  readonly bytes: number
  isGranted: boolean
  /** null before the first sweep. */
  stall: StallDetector | null
}

/**
 * Limits the incomplete frames of all connections. Once they take a quarter of the limit, a large
 * frame is read on only with a reservation of its whole size, so that it can complete. The others
 * wait in their sockets, and accounts are served round-robin.
 */
export class InputBudget {
  readonly #limits: RemotingLimits
  readonly #permits: FairSemaphore
  readonly #onOverflow: () => void
  readonly #granted = new Set<InputUsage>()
  #waiting = 0
  #retainedBytes = 0
  /** Input of the connections without a granted reservation. */
  #unreservedBytes = 0

  /** Calls `onOverflow`, which must close a connection, if unreserved input exceeds the limit. */
  constructor(limits: RemotingLimits, onOverflow: () => void) {
    this.#limits = limits
    this.#permits = new FairSemaphore(Math.floor(limits.inputTotalMaxBytes / 2))
    this.#onOverflow = onOverflow
  }

  get usedBytes(): number {
    return this.#unreservedBytes + this.#permits.permits - this.#permits.available
  }

  get isScarce(): boolean {
    return this.#unreservedBytes + this.#retainedBytes > this.#limits.inputTotalMaxBytes / 4
  }

  /** Counts a complete request until `handling` settles. Returns false if the limit is exceeded. */
  retain(bytes: number, handling: Promise<unknown>): boolean {
    const release = (): void => {
      this.#retainedBytes -= bytes
      this.#permits.release(bytes)
    }
    this.#retainedBytes += bytes
    this.#permits.forceAcquire(bytes)
    handling.then(release, release)
    return this.#retainedBytes <= this.#limits.inputTotalMaxBytes
  }

  /** Records a connection's input, and the size that its incomplete frame will have, or 0. */
  update(usage: InputUsage, bytes: number, frameBytes: number): void {
    const change = bytes - usage.bytes
    usage.bytes = bytes
    if (usage.reservation?.isGranted === true) return
    this.#unreservedBytes += change
    const { inputTotalMaxBytes } = this.#limits
    const isLarge = frameBytes >= LARGE_FRAME_BYTES_MIN && frameBytes <= inputTotalMaxBytes
    // A length word alone reserves nothing.
    if (isLarge && bytes >= SMALL_READ_BYTES && usage.reservation === null && this.isScarce)
      this.#reserve(usage, frameBytes)
    if (change > 0 && this.#unreservedBytes > inputTotalMaxBytes) this.#onOverflow()
  }

  /** Ends a connection's reservation, or its wait for one. */
  release(usage: InputUsage): void {
    const { reservation } = usage
    usage.reservation = null
    if (reservation?.isGranted !== true) return
    this.#granted.delete(usage)
    this.#unreservedBytes += usage.bytes
    this.#permits.release(reservation.bytes)
  }

  /**
   * Passes the reservations of slow frames on to waiting ones, if their bytes fit without one.
   * Otherwise a frame keeps it until it stalls. Call it once a second.
   */
  sweep(): void {
    for (const usage of this.#granted) {
      const { bytes, connection } = usage
      const reservation = usage.reservation!
      const isNew = reservation.stall === null
      reservation.stall ??= new StallDetector()
      const { stall } = reservation
      stall.observe(connection.isHeld ? null : bytes)
      if (this.#waiting === 0 || isNew) continue
      const fraction = connection.isHeld || stall.stalledMs > 0 ? 3 / 4 : 1 / 2
      if (this.#unreservedBytes + bytes <= this.#limits.inputTotalMaxBytes * fraction)
        this.release(usage)
      else if (stall.isStalled) connection.drop('its frame stalls, and others wait for its memory')
    }
  }

  #reserve(usage: InputUsage, bytes: number): void {
    const { connection } = usage
    const reservation: Reservation = { bytes, isGranted: false, stall: null }
    const grant = (): void => {
      reservation.isGranted = true
      this.#granted.add(usage)
      this.#unreservedBytes -= usage.bytes
    }
    usage.reservation = reservation
    if (this.#permits.tryAcquire(bytes)) {
      grant()
      return
    }
    this.#waiting += 1
    connection.holdIfNeeded()
    void this.#permits.acquire(connection.account || connection.remoteHost, bytes).then(() => {
      this.#waiting -= 1
      if (usage.reservation === reservation) {
        grant()
        // This also resumes reading.
        connection.flush()
      } else this.#permits.release(bytes)
    })
  }
}
