import { DLQ_PREFIX, isSystemTopic, RETRY_PREFIX } from '../../protocol/index.ts'
import type { ReceivedMessage } from '../message/received.ts'
import { checkGroup, checkOptions } from '../options.ts'
import { checkQueue, type MessageQueue } from './queue.ts'

const SEPARATOR = '%'
const PREFIXES = [RETRY_PREFIX, DLQ_PREFIX] as const

/**
 * Converts between the user's names (plain) and those on servers (full), `<namespace>%<name>`, as
 * RocketMQ's clients do.
 */
export class Namespace {
  readonly #prefix: string

  /** With an empty name, plain and full names are equal. */
  constructor(name: string) {
    this.#prefix = name === '' ? '' : name + SEPARATOR
  }

  /**
   * Returns the full name. System topics, and names that have the namespace already, stay
   * unchanged.
   */
  full(name: string): string {
    if (this.#prefix === '' || isSystemTopic(name)) return name
    const [kind, bare] = split(name)
    return bare.startsWith(this.#prefix) ? name : kind + this.#prefix + bare
  }

  /** Returns the plain name. Names of other namespaces stay unchanged. */
  plain(name: string): string {
    if (this.#prefix === '') return name
    const [kind, bare] = split(name)
    return bare.startsWith(this.#prefix) ? kind + bare.slice(this.#prefix.length) : name
  }

  /** Throws BAD_ARGUMENT for anything but a queue. */
  fullQueue(queue: MessageQueue): MessageQueue {
    checkQueue(queue)
    return this.#prefix === '' ? queue : { ...queue, topic: this.full(queue.topic) }
  }

  plainQueue(queue: MessageQueue): MessageQueue {
    return this.#prefix === '' ? queue : { ...queue, topic: this.plain(queue.topic) }
  }

  /** Returns messages with plain names. */
  plainMessages(messages: readonly ReceivedMessage[]): readonly ReceivedMessage[] {
    if (this.#prefix === '') return messages
    return messages.map(message => ({
      ...message,
      topic: this.plain(message.topic),
      queue: this.plainQueue(message.queue)
    }))
  }
}

/** Returns the full name of the options' group. Throws BAD_ARGUMENT for an invalid one. */
export function resolveGroup(options: { group: string; namespace?: string }): string {
  checkOptions(options)
  checkGroup(options.group)
  const group = new Namespace(options.namespace ?? '').full(options.group)
  checkGroup(group)
  return group
}

function split(name: string): [kind: string, bare: string] {
  const kind = PREFIXES.find(prefix => name.startsWith(prefix)) ?? ''
  return [kind, name.slice(kind.length)]
}
