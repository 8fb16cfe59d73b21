import { type Broker, LiveConfig, openBroker } from '../broker/index.ts'
import { NameServer, NamesrvConfig } from '../namesrv/index.ts'
import {
  createBackgroundPlatform,
  inForeground,
  type Logger,
  type Platform,
  pause,
  type Socket,
  silentLogger,
  TLS_DEFAULTS
} from '../platform/index.ts'
import { SystemTopic } from '../protocol/index.ts'
import { openRaft } from '../raft/index.ts'
import { MemoryDisk } from './memoryDisk.ts'
import { MemoryState } from './memoryState.ts'
import { AdvanceableClock, logClockOf } from './movedClock.ts'

const HOST = '127.0.0.1'
/**
 * Number of event loop ticks, each at least 1 ms, without a request or a log entry before
 * `advanceUntil` takes a step, and the maximum number that it waits. A fixed time would be too
 * short on a busy machine.
 */
const QUIET_TICKS = 20
const TICKS_MAX = 200
/** Minimum jump, ms, so that messages that fall due close together share a step. */
const JUMP_MS_MIN = 1_000
const STEPS_MAX = 3_000
/** Fixed values, so that the host is never inspected, which would need a permission in Deno. */
const MACHINE: Platform['host'] = {
  name: () => 'test',
  bootId: async () => 'test',
  memoryBytes: () => 2 ** 33,
  busyMs: () => 0,
  openFilesMax: () => 16_384
}
/** Settings of a broker with a small footprint. */
const SETTINGS = {
  brokerClusterName: 'TestCluster',
  brokerName: 'test',
  brokerIP1: HOST,
  bindAddress: HOST,
  listenPort: '0',
  storePathRootDir: '/store',
  mappedFileSizeCommitLog: '8388608',
  tailCacheBytes: '4194304',
  flushDiskType: 'ASYNC_FLUSH',
  enablePropertyFilter: 'true',
  recallMessageEnable: 'true'
}

/** Options of `startCluster`. */
export interface TestClusterOptions {
  /** Settings of the broker, as in `broker.conf`, such as `{ autoCreateTopicEnable: 'false' }`. */
  settings?: Readonly<Record<string, string>>
  /** Receives the logs of the name server and the broker. By default they are discarded. */
  logger?: Logger
}

/** A name server and a broker inside this process, created by `startCluster`. */
export class TestCluster {
  /** Address of the name server, `127.0.0.1:<port>`, for `connect` or any other client. */
  readonly address: string
  readonly #clock: AdvanceableClock
  readonly #stop: () => Promise<void>
  /** Returns a number that grows with each request, and each appended or applied entry. */
  readonly #activity: () => number

  /** @internal */
  constructor(
    address: string,
    clock: AdvanceableClock,
    activity: () => number,
    stop: () => Promise<void>
  ) {
    this.address = address
    this.#clock = clock
    this.#stop = stop
    this.#activity = activity
  }

  /** The cluster's wall-clock time, ms since 1970. */
  get nowMs(): number {
    return this.#clock.wallMs()
  }

  /**
   * Advances the cluster's clock by `ms` at once: delayed messages and retries that fall due are
   * delivered, open transactions are checked, and popped messages are redelivered. The clients' own
   * timers do not move.
   *
   * @throws RangeError if `ms` is negative or not a number.
   *
   * @example
   * ```ts
   * await mq.send('Reminders', { id: 17 }, { delayMs: 3_600_000 })
   * cluster.advance(3_600_000)
   * ```
   */
  advance(ms: number): void {
    if (!(ms >= 0)) throw new RangeError(`advance(${ms}): pass a number of ms that is not negative`)
    this.#clock.advance(ms)
  }

  /**
   * Advances the clock from one due time to the next until `event` settles, and settles like it.
   * Use it for retries, each of which falls due only after the previous delivery has failed. While
   * nothing is due, each step advances by `stepMs`.
   *
   * @throws Error if `event` has not settled after 3000 steps.
   *
   * @example
   * ```ts
   * const deadLettered = new Promise(resolve => mq.on('deadLetter', resolve))
   * await cluster.advanceUntil(deadLettered)
   * ```
   */
  advanceUntil<T>(event: Promise<T>, stepMs = 60_000): Promise<T> {
    return inForeground(this.#advanceUntil(event, stepMs))
  }

  /** Stops the cluster and discards its messages. Idempotent. */
  close(): Promise<void> {
    return this.#stop()
  }

  /** Closes the cluster at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #advanceUntil<T>(event: Promise<T>, stepMs: number): Promise<T> {
    let isSettled: boolean = false
    const settle = (): void => {
      isSettled = true
    }
    event.then(settle, settle)
    for (let step = 0; step < STEPS_MAX; step++) {
      // Let clients finish first: a failed delivery may fall due before anything else, and a jump
      // would end the invisible time of a message in flight.
      for (let tick = 0, quiet = 0; tick < TICKS_MAX; tick++) {
        const activity = this.#activity()
        await pause(this.#clock, 1)
        if (isSettled) return event
        quiet = activity === this.#activity() ? quiet + 1 : 0
        // A timer of the broker may just have begun a delivery, which has no entry yet.
        if (quiet >= QUIET_TICKS && !this.#clock.hasDeferredWork) break
      }
      const { untilWorkMs } = this.#clock
      this.advance(
        Number.isFinite(untilWorkMs) ? Math.max(JUMP_MS_MIN, Math.ceil(untilWorkMs)) : stepMs
      )
    }
    throw new Error(`the event did not happen in ${STEPS_MAX} steps: see what is awaited`)
  }
}

/**
 * Starts a name server and a broker inside this process, on free ports of 127.0.0.1 and without
 * files. Resolves when the broker accepts messages. The cluster does not keep the process alive,
 * but unclosed clients do.
 *
 * @throws Error if a setting is invalid or a port cannot be opened.
 *
 * @example
 * ```ts
 * await using cluster = await startCluster()
 * await using mq = await connect(cluster.address)
 * ```
 */
export function startCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  return inForeground(start(options))
}

async function start(options: TestClusterOptions): Promise<TestCluster> {
  const { settings = {}, logger = silentLogger } = options
  let reads = 0
  const platform = testPlatform(() => reads++)
  const clock = platform.clock
  const home = { userHome: '/home', rocketmqHome: '/home' }
  const nameServerEntries = new Map([
    ['listenPort', '0'],
    ['bindAddress', HOST]
  ])
  const nameServer = new NameServer(NamesrvConfig.parse(nameServerEntries, home), platform, logger)
  await nameServer.start()
  const address = `${HOST}:${nameServer.port}`
  let broker: Broker | null = null
  let stopping: Promise<void> | null = null
  const stop = async (): Promise<void> => {
    const stopped = broker?.stop()
    // The second call ends it without waiting for clients.
    void broker?.stop()
    await stopped
    await nameServer.stop()
  }
  try {
    const entries = Object.entries({ ...SETTINGS, namesrvAddr: address, ...settings })
    broker = await openBroker(new LiveConfig(entries, {}, platform), platform, logger, {
      adapters: {
        openState: async () => new MemoryState(),
        openNode: (raft, source, machine) =>
          openRaft(
            { ...raft, platform: { ...platform, clock: logClockOf(clock) } },
            source,
            machine
          )
      }
    })
    await broker.start()
    await waitUntilServing(broker)
  } catch (error) {
    await stop()
    throw error
  }
  const { raft } = broker.store
  const activity = (): number => {
    const { lastIndex, appliedIndex } = raft.status()
    return reads + lastIndex + appliedIndex
  }
  return new TestCluster(address, clock, activity, () => {
    stopping ??= inForeground(stop())
    return stopping
  })
}

/**
 * Returns a platform with the loopback network and no TLS, whose certificate would take 0.4 s to
 * generate. `onReceived` is called when bytes from a client arrive.
 */
function testPlatform(onReceived: () => void): Platform & { clock: AdvanceableClock } {
  const real = createBackgroundPlatform({ ...TLS_DEFAULTS, mode: 'disabled' })
  const clock = new AdvanceableClock(real.clock)
  const network = {
    ...real.network,
    listen: (options, onConnection) =>
      real.network.listen({ ...options, resetOnDeath: false, supervised: false }, socket => {
        observe(socket, onReceived)
        onConnection(socket)
      })
  } satisfies Platform['network']
  return { ...real, clock, network, disk: new MemoryDisk(clock), host: MACHINE }
}

function observe(socket: Socket, onReceived: () => void): void {
  const onData = socket.onData.bind(socket)
  socket.onData = receiver =>
    onData({
      nextSpace: () => receiver.nextSpace(),
      received: bytes => {
        onReceived()
        receiver.received(bytes)
      }
    })
}

/** Resolves when the broker leads and the name server knows its topics. */
async function waitUntilServing(broker: Broker): Promise<void> {
  await new Promise<void>(resolve => {
    const check = (): void => {
      if (broker.term.isActive) resolve()
    }
    broker.store.onRole(check)
    check()
  })
  await broker.topics.ensureSystemTopics()
  await broker.registration.topicsChanged([SystemTopic.AUTO_CREATE])
}
