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
import { clockOfLog, MovedClock } from './movedClock.ts'

const HOST = '127.0.0.1'
/**
 * Turns of the event loop, each 1 ms at least, in which no request may come and no entry be applied
 * before a step of `advanceUntil`, and the most that a step waits for that. A time would be too
 * short on a busy machine.
 */
const QUIET_TURNS = 20
const TURNS_MAX = 200
/** Least jump, ms: messages that fall due one after the other share a step. */
const JUMP_MS_MIN = 1_000
const STEPS_MAX = 3_000
/** The same on every machine, and without a look at it, which Deno would have to permit. */
const MACHINE: Platform['host'] = {
  name: () => 'test',
  bootId: async () => 'test',
  memoryBytes: () => 2 ** 33,
  openFilesMax: () => 16_384
}
/** A broker that needs little. */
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
  /** Gets what the name server and the broker log. Default: nobody. */
  logger?: Logger
}

/** A name server and a broker inside this process, made by `startCluster`. */
export class TestCluster {
  /** Address of the name server, `127.0.0.1:<port>`, for `connect` or any other client. */
  readonly address: string
  readonly #clock: MovedClock
  readonly #stop: () => Promise<void>
  /** Returns a number that grows with each request and each applied entry. */
  readonly #activity: () => number

  /** @internal */
  constructor(
    address: string,
    clock: MovedClock,
    activity: () => number,
    stop: () => Promise<void>
  ) {
    this.address = address
    this.#clock = clock
    this.#stop = stop
    this.#activity = activity
  }

  /** Time of day in the cluster, ms since 1970. */
  get nowMs(): number {
    return this.#clock.wallMs()
  }

  /**
   * Lets `ms` pass at once for the cluster: delayed messages and retries that fall due are
   * delivered, open transactions are checked, popped messages come back. The clients' own timers do
   * not move.
   */
  advance(ms: number): void {
    if (!(ms >= 0)) throw new RangeError(`advance(${ms}): pass a number of ms that is not negative`)
    this.#clock.advance(ms)
  }

  /**
   * Moves the clock from one due time to the next until `event` is settled, and resolves to its
   * value: each retry of a message falls due only after the delivery before it has failed. While
   * nothing is due, each step lets `stepMs` pass. Rejects after 3000 steps.
   */
  advanceUntil<T>(event: Promise<T>, stepMs = 60_000): Promise<T> {
    return inForeground(this.#advanceUntil(event, stepMs))
  }

  /** Stops the cluster; its messages are gone. May be called twice. */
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
      // Clients go first: a failed delivery may fall due before all else, and a jump would end the
      // invisible time of a message that is on its way.
      for (let turn = 0, quiet = 0; quiet < QUIET_TURNS && turn < TURNS_MAX; turn++) {
        const activity = this.#activity()
        await pause(this.#clock, 1)
        if (isSettled) return event
        quiet = activity === this.#activity() ? quiet + 1 : 0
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
 * files. Resolves when the broker takes messages. The cluster does not keep the process alive;
 * clients that are not closed do.
 */
export function startCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  return inForeground(start(options))
}

async function start(options: TestClusterOptions): Promise<TestCluster> {
  const { settings = {}, logger = silentLogger } = options
  let receptions = 0
  const platform = testPlatform(() => receptions++)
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
      doors: {
        openState: async () => new MemoryState(),
        openNode: (raft, source, machine) =>
          openRaft(
            { ...raft, platform: { ...platform, clock: clockOfLog(clock) } },
            source,
            machine
          )
      }
    })
    await broker.start()
    await serving(broker)
  } catch (error) {
    await stop()
    throw error
  }
  const { raft } = broker.store
  const activity = (): number => receptions + raft.status().appliedIndex
  return new TestCluster(address, clock, activity, () => {
    stopping ??= inForeground(stop())
    return stopping
  })
}

/**
 * Returns the machine's loopback network without TLS, whose certificate would take 0.4 s to make.
 * `onReceived` is called when bytes of a client arrive.
 */
function testPlatform(onReceived: () => void): Platform & { clock: MovedClock } {
  const real = createBackgroundPlatform({ ...TLS_DEFAULTS, mode: 'disabled' })
  const clock = new MovedClock(real.clock)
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
  socket.onData = reception =>
    onData({
      room: () => reception.room(),
      received: bytes => {
        onReceived()
        reception.received(bytes)
      }
    })
}

/** Resolves when the broker leads and the name server knows its topics. */
async function serving(broker: Broker): Promise<void> {
  await new Promise<void>(resolve => {
    const look = (): void => {
      if (broker.isLeader()) resolve()
    }
    broker.store.onRole(look)
    look()
  })
  await broker.topics.ensureSystemTopics()
  await broker.registration.topicsChanged([SystemTopic.AUTO_CREATE])
}
