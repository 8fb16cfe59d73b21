import type { MessageListener } from './listener.ts'

/** Frames of the stack that are searched; functions of an application may lie between. */
const FRAMES_MAX = 200

let consumers = 0

/**
 * Calls a listener by a function whose name no other has, and finds it in the stack of whoever
 * asks. V8 keeps a chain of awaits there, which costs nothing until it is read. Other engines do
 * not.
 */
export class ListenerFrame {
  readonly #name = `ledgermqListener${++consumers}`
  readonly call: (...given: Parameters<MessageListener>) => Promise<unknown>

  constructor(listener: MessageListener) {
    const named = {
      async [this.#name](...given: Parameters<MessageListener>): Promise<unknown> {
        return await listener(...given)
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
