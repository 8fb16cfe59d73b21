import type { MessageListener } from './listener.ts'

/** Number of stack frames to search, because application functions may lie in between. */
const FRAMES_MAX = 200

let consumers = 0

/**
 * Calls a listener through a uniquely named function, so that a later caller can find it in its own
 * stack. V8 records the chain of awaits there at no cost until it is read. Other engines do not.
 */
export class ListenerFrame {
  readonly #name = `ledgermqListener${++consumers}`
  readonly call: (...args: Parameters<MessageListener>) => Promise<unknown>

  constructor(listener: MessageListener) {
    const named = {
      async [this.#name](...args: Parameters<MessageListener>): Promise<unknown> {
        return await listener(...args)
      }
    }
    this.call = named[this.#name]!
  }

  /** Whether a running call of the listener awaits the caller. */
  get awaitsCaller(): boolean {
    const { stackTraceLimit } = Error
    Error.stackTraceLimit = FRAMES_MAX
    const { stack = '' } = new Error('where the caller is called')
    Error.stackTraceLimit = stackTraceLimit
    return new RegExp(`\\b${this.#name}\\b`).test(stack)
  }
}
