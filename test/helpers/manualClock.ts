import type { Clock, Timer } from '../../src/platform/index.ts'

/** A manual clock that also controls the end of a tick. */
export class HandClock implements Clock {
  nowMs = 1000
  wall = 1_700_000_000_000
  #every: (() => void)[] = []
  #tickEnds: (() => void)[] = []
  wallMs(): number {
    return this.wall
  }
  monotonicMs(): number {
    return this.nowMs
  }
  after(): Timer {
    throw new Error('not used here')
  }
  every(_periodMs: number, callback: () => void): Timer {
    this.#every.push(callback)
    return { cancel: () => this.#every.splice(0) }
  }
  atTickEnd(callback: () => void): void {
    this.#tickEnds.push(callback)
  }
  pass(ms: number): void {
    this.nowMs += ms
    this.wall += ms
  }
  fire(): void {
    for (const callback of this.#every) callback()
  }
  endTick(): number {
    const callbacks = this.#tickEnds.splice(0)
    for (const callback of callbacks) callback()
    return callbacks.length
  }
}
