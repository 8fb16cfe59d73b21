import type { Message } from '../../core/index.ts'
import {
  encodeFrameHead,
  encodeMessage,
  type HandshakeRejection,
  type Hello
} from '../../wire/index.ts'
import type { ClockReading } from '../clocks/groupClock.ts'
import { Inbound, type InboundEvents } from './inbound.ts'
import {
  type Bytes,
  type PeerAddresses,
  PeerStream,
  type PeerStreamEvents,
  type PeerStreamOptions
} from './peerStream.ts'
import {
  areBothRunning,
  duplicateProcessRejection,
  isOlder,
  remoteProcessOf
} from './remoteProcess.ts'

export type TransportEvents = InboundEvents & PeerStreamEvents

export interface TransportOptions extends PeerStreamOptions {
  /** Address that this node listens on; undefined for all. */
  host?: string | undefined
  /** Port that this node listens on. */
  port: number
  events: TransportEvents
}

export interface LastSecond {
  readonly sentBytes: number
  readonly receivedBytes: number
  /** Wall-clock time of the peer's last ping; 0 if it has no connection to this node. */
  readonly pingedMs: number
}

/**
 * All connections of a node: its own streams for requests, the peers' streams for replies. Messages
 * are buffered until `flush`, which writes once per connection.
 */
export class Transport {
  readonly #options: TransportOptions
  readonly #inbound: Inbound
  readonly #streams = new Map<string, PeerStream>()

  constructor(options: TransportOptions) {
    this.#options = options
    this.#inbound = new Inbound(options)
  }

  /**
   * Rejects with the system error if the port is not available. Port 0 is for a group of one that
   * no node can join.
   */
  async listen(): Promise<void> {
    const { port, host } = this.#options
    if (port > 0) await this.#inbound.listen(port, host)
  }

  /**
   * Keeps streams to exactly these peers. Returns those whose established connection was closed by
   * that.
   */
  connectTo(peers: readonly PeerAddresses[]): string[] {
    const lost: string[] = []
    const desired = new Set(peers.map(peer => peer.id))
    for (const [id, stream] of this.#streams) {
      if (desired.has(id)) continue
      if (stream.up) lost.push(id)
      stream.stop()
      this.#streams.delete(id)
    }
    for (const peer of peers) {
      const known = this.#streams.get(peer.id)
      if (known !== undefined) {
        known.setAddresses(peer.addresses)
        continue
      }
      const stream = new PeerStream(peer, this.#options)
      this.#streams.set(peer.id, stream)
      stream.start()
    }
    return lost
  }

  /** Closes the connections, in both directions, for whose Hello `keeps` returns false. */
  keepOnly(keeps: (hello: Hello) => boolean): void {
    this.#inbound.keepOnly(keeps)
    for (const stream of this.#streams.values()) stream.keepOnly(keeps)
  }

  /**
   * Rejects the younger of two processes with the same id, such as copies of one machine. If this
   * one is the older, closes the other's connections. Returns null if there is no other running
   * process.
   */
  checkProcess(hello: Hello): HandshakeRejection | null {
    const { clock } = this.#options.platform
    const nowMs = clock.monotonicMs()
    const incoming = remoteProcessOf(hello, null, nowMs)
    const id = hello.nodeId
    for (const other of [this.#inbound.connectionOf(id)?.process, this.#streams.get(id)?.process]) {
      if (other == null || !areBothRunning(other, incoming, nowMs)) continue
      if (isOlder(other, incoming)) return duplicateProcessRejection(id, other)
      other.socket?.destroy(new Error(`an older process runs as ${id}`))
    }
    return null
  }

  /** Whether the peer is connected, with the disk `uid` if given. */
  connected(peerId: string, uid: string | null = null): boolean {
    const stream = this.#streams.get(peerId)
    return stream?.up === true && (uid === null || stream.process?.nodeUid === uid)
  }

  /** Returns why there is no connection to the peer; null if there is one, or none was tried. */
  problemOf(peerId: string): string | null {
    return this.#streams.get(peerId)?.problem ?? null
  }

  /**
   * Returns the peers from which part of a frame has arrived since the last call: part of a reply
   * with `ofReplies`, otherwise of a request.
   */
  takePartialSenders(ofReplies: boolean): string[] {
    const peers: string[] = []
    for (const [id, { traffic: replies }] of this.#streams) {
      const requests = this.#inbound.connectionOf(id)?.traffic
      if ((ofReplies ? replies : requests)?.hasPartialFrame === true) peers.push(id)
      replies.hasPartialFrame = false
      if (requests !== undefined) requests.hasPartialFrame = false
    }
    return peers
  }

  /** Whether earlier replies to the peer still wait for its connection. */
  hasReplyBacklog(peerId: string): boolean {
    return (this.#inbound.connectionOf(peerId)?.socket.bufferedBytes ?? 0) > 0
  }

  /** Returns the round-trip time including queued frames, ms; null without a connection. */
  roundTripMsOf(peerId: string): number | null {
    return this.#streams.get(peerId)?.roundTripMs ?? null
  }

  /** Returns null while the peer's clock is unknown. */
  clockOf(peerId: string): ClockReading | null {
    return this.#streams.get(peerId)?.clockReading ?? null
  }

  /**
   * Connects to a peer immediately instead of after the backoff, because it connected to this node
   * or was lost.
   */
  reconnectNow(peerId: string): void {
    this.#streams.get(peerId)?.reconnectNow()
  }

  /** Sends requests on our stream and replies on the peer's. Discarded without a connection. */
  send(to: string, message: Message, entries: readonly Bytes[]): void {
    const isReply =
      message.type === 'appendReply' ||
      message.type === 'keepAlive' ||
      message.type === 'voteReply' ||
      message.type === 'repairReply' ||
      message.type === 'snapshotDone'
    let payloadBytes = 0
    for (const entry of entries) payloadBytes += entry.bytes.length
    const { type, header } = encodeMessage(message)
    const head = encodeFrameHead(type, header, payloadBytes)
    if (isReply) this.#inbound.send(to, head, entries)
    else this.#streams.get(to)?.send(head, entries)
  }

  /** Sends a request that the core is not involved in. */
  sendRequest(to: string, type: number, header: Uint8Array): void {
    this.#streams.get(to)?.send(encodeFrameHead(type, header, 0), [])
  }

  /** Sends such a reply, on the peer's own stream. */
  sendResponse(to: string, type: number, header: Uint8Array, bytes: Buffer): void {
    this.#inbound.send(to, encodeFrameHead(type, header, bytes.length), [{ bytes }])
  }

  flush(): void {
    for (const stream of this.#streams.values()) stream.flush()
    this.#inbound.flush()
  }

  /** Returns the traffic with the peer in the last second, over both connections. */
  lastSecondWith(peerId: string): LastSecond {
    const own = this.#streams.get(peerId)?.traffic
    const inbound = this.#inbound.connectionOf(peerId)
    return {
      sentBytes: (own?.sentInSecond ?? 0) + (inbound?.traffic.sentInSecond ?? 0),
      receivedBytes: (own?.receivedInSecond ?? 0) + (inbound?.traffic.receivedInSecond ?? 0),
      pingedMs: inbound?.pingedMs ?? 0
    }
  }

  /**
   * Sends what is buffered and closes the outgoing streams. The port stays open, because peers
   * treat a refused connection as proof that the process is dead.
   */
  disconnect(): void {
    this.#inbound.flush()
    for (const stream of this.#streams.values()) stream.stop(true)
  }

  /** Closes everything, the port too. */
  async close(): Promise<void> {
    for (const stream of this.#streams.values()) stream.stop()
    await this.#inbound.close()
  }
}
