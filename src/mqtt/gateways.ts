import { type ClientInstance, pause } from '../client/parts.ts'
import type { GatewayStorages } from '../gateway/index.ts'
import { reasonOf, type Timer } from '../platform/index.ts'
import { GATEWAY_SPACE } from '../protocol/index.ts'

/** Namespace of the living gateways. */
const GATEWAYS_SPACE = `${GATEWAY_SPACE}gateways`
/** Requests of each gateway, see `gatewayStore` of the broker. */
const SEQUENCES_SPACE = `${GATEWAY_SPACE}sequences`
const BEAT_MS = 2_000
/** Silence after which another gateway takes over the sessions, ms. */
const DEAD_MS = 10_000
/** Time without a look at the others, after which their silence counts anew, ms. */
const BLIND_MS = 5_000
/** End of the version of a gateway that has stopped in order. */
const STOPPED = '!'
const STOP_LOOK_MS = 10

/** Offset by queue. */
export type Positions = Readonly<Record<string, number>>

/**
 * Report of a gateway: all its sessions that were stored in an earlier round have got everything up to
 * these positions, except for queues in which they are late.
 */
interface Round {
  readonly round: number
  /** Wall-clock time, ms; missing from older gateways. */
  readonly atMs?: number | undefined
  readonly positions: Positions
}

interface Beat extends Round {
  readonly version: string
  /** Monotonic time at which it was first seen, ms. */
  readonly seenMs: number
  /** Whether the gateway has let a request of this one go unanswered since then. */
  isSilent: boolean
}

export interface GatewaysHost {
  readonly backend: ClientInstance
  readonly storages: GatewayStorages
  /** Stores all changed sessions, and resolves to the positions from before. */
  checkpoint(): Promise<Positions>
  /** Takes over all sessions of a dead gateway. */
  adopt(gateway: string): Promise<void>
  /** The others took this gateway for dead, and its sessions. */
  lost(): void
}

/** The gateways that share the sessions: each says regularly that it lives. */
export class Gateways {
  /** This gateway's name. */
  id: string
  /** Number of checkpoints that have begun. */
  round = 0
  readonly #host: GatewaysHost
  readonly #others = new Map<string, Beat>()
  #version = 0
  #lives = 0
  #last: Round = { round: 0, positions: {} }
  #timer: Timer | null = null
  #isBeating: boolean = false
  /** Reports that are under way. */
  #saying = 0
  #isLooking: boolean = false
  /** Monotonic time of the last look at the others, ms. */
  #lookedMs = 0

  constructor(host: GatewaysHost) {
    this.#host = host
    this.id = this.#newId()
  }

  /** Resolves when the others know this gateway. */
  async start(): Promise<void> {
    await this.#beat()
    await this.#look()
    // Clients need not wait until all sessions are taken over: each can claim its own.
    void this.#succeed()
    this.#timer = this.#host.backend.platform.clock.every(BEAT_MS, () => void this.#run())
  }

  /** Stores the sessions and lets the others have them at once. */
  async stop(): Promise<void> {
    this.#timer?.cancel()
    while (this.#isBeating || this.#isLooking)
      await pause(this.#host.backend.platform.clock, STOP_LOOK_MS)
    await this.#beat(STOPPED)
  }

  isAlive(gateway: string): boolean {
    const beat = this.#others.get(gateway)
    if (beat === undefined || beat.version.endsWith(STOPPED)) return false
    return this.#host.backend.platform.clock.monotonicMs() - beat.seenMs < DEAD_MS
  }

  /** Whether it is worth while to wait for an answer of the gateway. */
  answers(gateway: string): boolean {
    return this.isAlive(gateway) && this.#others.get(gateway)?.isSilent === false
  }

  /** The gateway did not answer in time: nobody waits for it until it says that it lives. */
  unanswered(gateway: string): void {
    const beat = this.#others.get(gateway)
    if (beat !== undefined) beat.isSilent = true
  }

  /**
   * Returns the last positions of a dead gateway, for a session that it stored in `round`; empty if
   * they are not newer than the session.
   */
  positionsOf(gateway: string, round: number): Positions {
    const beat = this.#others.get(gateway)
    return beat !== undefined && beat.round > round ? beat.positions : {}
  }

  /** Returns the wall-clock time of a gateway's last positions, ms; null if unknown. */
  timeOf(gateway: string): number | null {
    return this.#others.get(gateway)?.atMs ?? null
  }

  async #run(): Promise<void> {
    if (this.#isBeating) {
      // To store many sessions may take longer than this gateway may be silent.
      if (this.#saying === 0) await this.#warned(() => this.#say(this.#last))
      return
    }
    this.#isBeating = true
    await this.#warned(() => this.#beat())
    this.#isBeating = false
    await this.#succeed()
  }

  /** Finds dead gateways, and takes over their sessions. */
  async #succeed(): Promise<void> {
    if (this.#isLooking) return
    // To take over many sessions may take longer than this gateway may be silent.
    this.#isLooking = true
    await this.#warned(async () => {
      await this.#look()
      for (const [gateway, beat] of this.#others)
        if (!this.isAlive(gateway)) await this.#bury(gateway, beat)
    })
    this.#isLooking = false
  }

  async #warned(act: () => Promise<void>): Promise<void> {
    try {
      await act()
    } catch (error) {
      const { logger } = this.#host.backend
      logger.warn('The state of the gateways is unknown', { reason: reasonOf(error) })
    }
  }

  async #beat(end = ''): Promise<void> {
    const round = ++this.round
    const atMs = Math.round(this.#host.backend.platform.clock.wallMs())
    this.#last = { round, atMs, positions: await this.#host.checkpoint() }
    await this.#say(this.#last, end)
  }

  async #say(round: Round, end = ''): Promise<void> {
    const version = this.#version === 0 ? '' : String(this.#version)
    this.#version += 1
    const value = `${this.#version}${end} ${JSON.stringify(round)}`
    const change = { space: GATEWAYS_SPACE, key: this.id, value, version }
    this.#saying += 1
    const conflict = await this.#host.storages.home.change(change).finally(() => {
      this.#saying -= 1
    })
    if (conflict === null || change.key !== this.id) return
    this.#host.backend.logger.error('Other gateways took over all sessions: starting anew', {
      gateway: this.id
    })
    this.id = this.#newId()
    this.#version = 0
    this.#host.lost()
  }

  /** Reads the reports of the others. */
  async #look(): Promise<void> {
    const { storages, backend } = this.#host
    const { home } = storages
    const present = new Map<string, string>()
    await home.readAll(GATEWAYS_SPACE, (gateway, value) => present.set(gateway, value))
    present.delete(this.id)
    const nowMs = backend.platform.clock.monotonicMs()
    // While the brokers had no leader, the others could not say that they live.
    const wasBlind = nowMs - this.#lookedMs > BLIND_MS
    this.#lookedMs = nowMs
    for (const [gateway, value] of present) {
      const version = value.slice(0, value.indexOf(' '))
      const known = this.#others.get(gateway)
      if (known?.version === version && !wasBlind) continue
      const said = JSON.parse(value.slice(version.length + 1)) as Round
      this.#others.set(gateway, { ...said, version, seenMs: nowMs, isSilent: false })
    }
    for (const gateway of this.#others.keys())
      if (!present.has(gateway)) this.#others.delete(gateway)
  }

  async #bury(gateway: string, { version, round, atMs, positions }: Beat): Promise<void> {
    const { storages, backend } = this.#host
    const { home } = storages
    // The first gateway to change the version does it. The dead one notices if it still lives.
    const next = `${version}+`
    const value = `${next} ${JSON.stringify({ round, atMs, positions } satisfies Round)}`
    const place = { space: GATEWAYS_SPACE, key: gateway }
    if ((await home.change({ ...place, value, version })) !== null) return
    backend.logger.warn('A gateway is dead, taking over its sessions', { gateway })
    await this.#host.adopt(gateway)
    // A gateway that was only cut off will repeat its last requests: their numbers stay.
    if (version.includes(STOPPED)) await this.#forgetRequests(requesterOf(gateway))
    await home.change({ ...place, version: next })
    this.#others.delete(gateway)
  }

  async #forgetRequests(key: string): Promise<void> {
    for (const storage of this.#host.storages.all())
      await storage.change({ space: SEQUENCES_SPACE, key })
  }

  /** A gateway whose sessions were taken over begins anew under another name. */
  #newId(): string {
    this.#lives += 1
    return `${this.#host.backend.clientId} ${this.#lives}`
  }
}

/** Returns the name under which a gateway stores messages. */
function requesterOf(gateway: string): string {
  return gateway.slice(0, gateway.lastIndexOf(' '))
}
