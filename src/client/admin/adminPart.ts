import type { Caller } from '../cluster/caller.ts'
import type { Requester } from '../cluster/requester.ts'

/** A group of `Admin`'s methods. */
export abstract class AdminPart {
  /** @internal */
  protected readonly instance: Requester
  /** @internal */
  protected readonly caller: Caller

  constructor(instance: Requester) {
    this.instance = instance
    this.caller = instance.caller
  }
}
