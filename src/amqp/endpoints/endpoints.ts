import type { OwnedMemory } from '../../gateway/index.ts'
import { getOrInsert } from '../../platform/index.ts'
import { type Access, OVER_QUOTA } from '../access.ts'
import { type AmqpConnection, type AmqpSession, type Link, respondToDrains } from '../library.ts'
import { LinkError } from '../linkError.ts'

const LINKS_MAX = 4_096
/** Memory of a session, a link, a consumer's feed, and each queue of a feed of its own, bytes. */
const SESSION_BYTES = 6 * 1024
const LINK_BYTES = 6 * 1024
const FEED_BYTES = 8 * 1024
const QUEUE_BYTES = 4 * 1024
/** A decoded frame, with its parsed selector, takes this many times its size. */
const FRAME_FACTOR = 8
/** Part of a connection's own memory that is meant for its first endpoints, bytes. */
const INCLUDED_BYTES = 32 * 1024
/** Rejected endpoints that a client may leave open while the share is exceeded, bytes. */
const REJECTED_BYTES_MAX = 32 * 1024
/** Equal-length prefixes of the names under which `rhea` stores links. */
const SENDER = '>'
const RECEIVER = '<'

export const MEMORY_FULL = "the gateway's memory for connections, sessions and links is full"

interface Charge {
  bytes: number
  /** The part of `bytes` that did not fit. */
  rejectedBytes: number
  onRemoved?: () => void
}

/** Counts the memory of a connection's sessions and links, and rejects those that do not fit. */
export class Endpoints {
  readonly #memory: OwnedMemory
  readonly #access: Pick<Access, 'user'>
  readonly #charges = new Map<object, Charge>()
  #owner: object | string | null = null
  #bytes = 0
  #rejectedBytes = 0
  #isClosed: boolean = false

  constructor(connection: AmqpConnection, memory: OwnedMemory, access: Pick<Access, 'user'>) {
    this.#memory = memory
    this.#access = access
    const { on_open: onOpen, on_begin: onBegin } = connection
    connection.on_open = frame => {
      this.add(connection, FRAME_FACTOR * frame.size)
      onOpen.call(connection, frame)
    }
    connection.on_begin = frame => {
      onBegin.call(connection, frame)
      const session = connection.remote_channel_map[frame.channel]!
      this.#watchLinks(session)
      if (!this.add(session, SESSION_BYTES + FRAME_FACTOR * frame.size))
        session.close({ condition: OVER_QUOTA, description: MEMORY_FULL })
    }
  }

  /**
   * Counts bytes that are in use until `remove`, and returns whether they fit. Throws an Error,
   * which must close the connection, if the client keeps too much that does not.
   */
  add(endpoint: object, bytes: number): boolean {
    if (this.#isClosed) throw new Error('the connection is closed')
    const charge = getOrInsert(this.#charges, endpoint, () => ({ bytes: 0, rejectedBytes: 0 }))
    charge.bytes += bytes
    if (this.#count(bytes)) return true
    charge.rejectedBytes += bytes
    this.#rejectedBytes += bytes
    if (this.#rejectedBytes > REJECTED_BYTES_MAX && this.#memory.isExceeded)
      throw new Error(MEMORY_FULL)
    return false
  }

  /** Throws a LinkError if the link did not fit. */
  check(link: Link): void {
    if (this.#charges.get(link)?.rejectedBytes !== 0) throw memoryFull()
  }

  /**
   * Counts the readers of a feed that only this link has. Throws a LinkError if they do not fit, or
   * the link has ended.
   */
  reserveQueues(link: Link, count: number): void {
    const charge = this.#chargeOf(link)
    const bytes = count * QUEUE_BYTES + (link.is_sender() ? 0 : FEED_BYTES)
    if (!this.#count(bytes)) {
      this.#count(-bytes)
      throw memoryFull()
    }
    charge.bytes += bytes
  }

  /** Calls back when the link, its session or connection ends. Throws a LinkError if one has. */
  onRemoved(link: Link, listener: () => void): void {
    const charge = this.#chargeOf(link)
    // A client can attach a link again before the library has removed it.
    charge.onRemoved?.()
    charge.onRemoved = listener
  }

  /** Stops counting an endpoint. Repeated calls have no effect. */
  remove(endpoint: object): void {
    const charge = this.#charges.get(endpoint)
    if (charge === undefined) return
    this.#charges.delete(endpoint)
    this.#rejectedBytes -= charge.rejectedBytes
    this.#count(-charge.bytes)
    charge.onRemoved?.()
  }

  close(): void {
    this.#isClosed = true
    for (const endpoint of this.#charges.keys()) this.remove(endpoint)
  }

  #chargeOf(link: Link): Charge {
    const charge = this.#charges.get(link)
    if (charge !== undefined) return charge
    throw new LinkError('the link has ended', { condition: 'amqp:link:detach-forced' })
  }

  #count(moreBytes: number): boolean {
    const before = Math.max(this.#bytes, INCLUDED_BYTES)
    this.#bytes += moreBytes
    const growth = Math.max(this.#bytes, INCLUDED_BYTES) - before
    this.#owner ??= this.#access.user || this
    return growth === 0 || this.#memory.add(this.#owner, growth)
  }

  #watchLinks(session: AmqpSession): void {
    const { on_attach: onAttach, remove_link: removeLink, remove } = session
    const handles = new Map<Link, number>()
    let dropLastHandle = (): void => {}
    session.on_attach = frame => {
      const { performative } = frame
      const { role: isSender, handle } = performative
      // `rhea` identifies a link by its name alone, but clients may use the same name for both
      // directions, as Qpid Proton does.
      performative.name = `${isSender ? SENDER : RECEIVER}${performative.name}`
      const link = session.links[performative.name] ?? createLink(session, performative.name)
      if (handles.set(link, handle).size > LINKS_MAX)
        throw new Error('a session has too many links')
      this.add(link, LINK_BYTES + (isSender ? FEED_BYTES : 0) + FRAME_FACTOR * frame.size)
      onAttach.call(session, frame)
    }
    session.remove_link = link => {
      removeLink.call(session, link)
      this.remove(link)
      const handle = handles.get(link)
      if (handle === undefined) return
      handles.delete(link)
      // `rhea` keeps a link until its handle is reused. The last one stays, for a late `flow`.
      dropLastHandle()
      dropLastHandle = () => {
        if (session.remote.handles[handle] === link) delete session.remote.handles[handle]
      }
    }
    session.remove = () => {
      remove.call(session)
      for (const endpoint of [...handles.keys(), session]) this.remove(endpoint)
    }
  }
}

/** Creates a link whose response to `attach` waits until it is known whether it is allowed. */
function createLink(session: AmqpSession, name: string): Link {
  const link: Link = name.startsWith(SENDER)
    ? respondToDrains(session.create_sender(name))
    : session.create_receiver(name)
  link.local.attach.name = name.slice(SENDER.length)
  const { open } = link
  link.open = () => {
    link.open = open
  }
  return link
}

function memoryFull(): LinkError {
  return new LinkError(MEMORY_FULL, { condition: OVER_QUOTA })
}
