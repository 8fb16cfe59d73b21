/** Resolution of all deadlines, ms. They fire up to two ticks late, never early. */
export const TICK_MS = 100
const SLOTS = 512
/** Longer delays, including Infinity, are capped at this (six years). */
const DELAY_TICKS_MAX = 2 ** 31

/** An item with a deadline, linked into the slot of the tick at which it is checked. */
export abstract class Deadline {
  deadlineTick = 0
  /** Neighbours in the slot; null when not on a wheel. */
  previous: Deadline | null = null
  next: Deadline | null = null
  abstract expire(): void
}

class SlotHead extends Deadline {
  override previous: Deadline = this
  override next: Deadline = this
  expire(): void {}
}

/**
 * A timer wheel for all pending requests: adding and removing take a few pointer writes. Time is
 * counted in delivered ticks, so a process that was suspended reads the responses waiting in its
 * sockets before it reports timeouts.
 */
export class DeadlineWheel {
  /** Ticks since the start. */
  now = 0
  readonly #slots: SlotHead[] = Array.from({ length: SLOTS }, () => new SlotHead())

  add(entry: Deadline, delayMs: number): void {
    const ticks = Math.min(Math.max(1, Math.ceil(delayMs / TICK_MS)), DELAY_TICKS_MAX)
    entry.deadlineTick = this.now + ticks + 1
    const head = this.#slots[entry.deadlineTick % SLOTS]!
    entry.previous = head.previous
    entry.next = head
    head.previous!.next = entry
    head.previous = entry
  }

  remove(entry: Deadline): void {
    if (entry.next === null || entry.previous === null) return
    entry.previous.next = entry.next
    entry.next.previous = entry.previous
    entry.previous = null
    entry.next = null
  }

  tick(): void {
    this.now += 1
    const head = this.#slots[this.now % SLOTS]!
    let entry = head.next
    while (entry !== head) {
      const following = entry.next!
      if (entry.deadlineTick <= this.now) {
        this.remove(entry)
        entry.expire()
      }
      // The callback may have removed the neighbour. Start the slot again; the rest is small.
      entry = following.next === null ? head.next : following
    }
  }
}
