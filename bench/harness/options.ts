import { parseArgs } from 'node:util'

/** Something that is sent, the same for every system. */
export interface Load {
  row: RowName
  name: string
  /** Topic, stream or subject. */
  topic: string
  sizeBytes: number
  connections: number
  /** Requests open on each connection. */
  inflight: number
  /** Messages in one request. */
  batch: number
  /**
   * Number of queues, and of topics with a numeric suffix. Default: one topic with 4 queues.
   * LedgerMQ only.
   */
  queues?: number
  topics?: number
  /** Each send goes to the next queue. */
  rotate?: boolean
}

/** How long a load is measured, and how often it sends. */
export interface Timing {
  seconds: number
  /** Before that, and does not count. */
  warmupSeconds: number
  /** Messages a second of an open loop; null for a closed one. */
  rate: number | null
}

/**
 * Rows that can be measured; usage.md describes them. The first ones without `--rows`, the others
 * only when they are asked for.
 */
const USUAL_ROWS = ['services', '1k', '128', 'single', 'batch', 'consume'] as const
const FURTHER_ROWS = [
  'threads',
  'secured',
  'tls',
  'half',
  'curve',
  'java',
  'backlog-read',
  'read-during',
  'groups',
  'queues',
  'clients',
  'backlog',
  'start',
  'kinds'
] as const
export const ROWS = [...USUAL_ROWS, ...FURTHER_ROWS] as const
export type RowName = (typeof ROWS)[number]

/** Rows that use the results of `1k`, for comparison or for their rate. */
const AFTER_1K: readonly RowName[] = [
  'consume',
  'half',
  'curve',
  'backlog-read',
  'read-during',
  'groups'
]

/** Rows that `--pairs` can measure. */
const PAIRED_ROWS: readonly RowName[] = [
  '1k',
  '128',
  'single',
  'batch',
  'threads',
  'secured',
  'tls'
]

export const LOADS: readonly Load[] = [
  {
    row: '1k',
    name: '1 KiB, 4 × 64',
    topic: 'Bench1024',
    sizeBytes: 1024,
    connections: 4,
    inflight: 64,
    batch: 1
  },
  {
    row: '128',
    name: '128 B, 4 × 64',
    topic: 'Bench128',
    sizeBytes: 128,
    connections: 4,
    inflight: 64,
    batch: 1
  },
  {
    row: 'single',
    name: '1 KiB, one at a time',
    topic: 'BenchSingle',
    sizeBytes: 1024,
    connections: 1,
    inflight: 1,
    batch: 1
  },
  {
    row: 'batch',
    name: '1 KiB in batches of 32',
    topic: 'BenchBatch',
    sizeBytes: 1024,
    connections: 4,
    inflight: 8,
    batch: 32
  }
]

/** Kind of disk blocks that are written to: written before, or new ones. */
export const SPACES = ['warm', 'fresh'] as const
export type Space = (typeof SPACES)[number]

export const PEERS = [
  'nats',
  'rocketmq',
  'rocketmq5',
  'rocketmq5-async',
  'rocketmq5-tls',
  'kafka'
] as const
export type PeerName = (typeof PEERS)[number]

/** The delays that `--zones` adds to the machine's own. */
export interface ZoneDelays {
  /** Between two members. */
  roundTripMs: number
  /** Delay of each fsync, msync and write with O_DSYNC. */
  fsyncMs: number
}

/** How much the rows of their name are about. */
export interface Sizes {
  /** `backlog-read`, `read-during`: MiB of messages. */
  readMib: number
  /** `start`: MiB of log on each node. */
  logMib: number
  /** `backlog`: messages. */
  backlog: number
  queues: number
  clients: number
  groups: number
  /** `kinds`: messages of one measurement. */
  messages: number
}

/** Topics and groups of the row `services`. */
export interface ServiceShape {
  topics: number
  groupsPerTopic: number
  /** Each message has one of so many tags, and each group subscribes to one; 0 for no filter. */
  tags: number
}

export const SERVICE_SHAPE: ServiceShape = { topics: 100, groupsPerTopic: 3, tags: 0 }

export interface Options {
  mode: 'table' | 'guard'
  rows: RowName[]
  /** Length of one measurement, and of the load before it that does not count. */
  seconds: number
  warmupSeconds: number
  /** Length of one measurement of the row `half`. */
  halfSeconds: number
  rounds: number
  peers: PeerName[]
  /** Ours and the floor are measured in each. */
  spaces: Space[]
  floor: boolean
  /** Other built checkouts, measured alternately with this one. */
  against: string[]
  /** Measurements in slices, each with new clusters, instead of rounds; 0: none. */
  pairs: number
  /** `key=value` each, for the configuration of our brokers. */
  settings: string[]
  /** Null without `--zones`. */
  zones: ZoneDelays | null
  /** `java`: threads of the producer. */
  javaThreads: number
  sizes: Sizes
  /** `services`: messages a second, ascending. */
  rates: number[]
  shape: ServiceShape
  jsonFile: string | null
}

/** Defaults of a mode. */
const FULL = { seconds: 10, warmupSeconds: 2, rounds: 5 }
const QUICK = { seconds: 3, warmupSeconds: 1, rounds: 3 }
const GUARD = { seconds: 1, warmupSeconds: 0.5, rounds: 5 }
const FULL_SIZES: Sizes = {
  readMib: 2_048,
  logMib: 4_096,
  backlog: 1_000_000,
  queues: 10_000,
  clients: 2_000,
  groups: 16,
  messages: 50_000
}
const QUICK_SIZES: Sizes = {
  readMib: 256,
  logMib: 512,
  backlog: 200_000,
  queues: 2_000,
  clients: 500,
  groups: 16,
  messages: 20_000
}
const SECONDS_MAX = 3600
const ROUNDS_MAX = 100
const MIB_MAX = 1_048_576
const BACKLOG_MAX = 1_000_000_000
/** A client needs a port of this host of its own. */
const CLIENTS_MAX = 20_000
const QUEUES_MAX = 1_000_000
const GROUPS_MAX = 1_000
const TOPICS_MAX = 10_000
const TAGS_MAX = 1_000
const RATE_MAX = 1_000_000
const JAVA_THREADS = 64
const JAVA_THREADS_MAX = 1_024
const ZONES = '1,1'
const ZONE_DELAY_MS_MAX = 100

/** @throws Error with a sentence for the user. */
export function parseOptions(argv: readonly string[]): Options {
  const { values } = parseArgs({
    // `parseArgs` has no optional values.
    args: argv.map((word, i) =>
      word === '--zones' && (argv[i + 1] ?? '--').startsWith('--') ? `--zones=${ZONES}` : word
    ),
    options: {
      quick: { type: 'boolean', default: false },
      guard: { type: 'boolean', default: false },
      rows: { type: 'string', default: USUAL_ROWS.join(',') },
      seconds: { type: 'string' },
      'half-seconds': { type: 'string' },
      rounds: { type: 'string' },
      peers: { type: 'string', default: '' },
      space: { type: 'string', default: SPACES.join(',') },
      'no-floor': { type: 'boolean', default: false },
      against: { type: 'string', multiple: true, default: [] },
      pairs: { type: 'string' },
      set: { type: 'string', multiple: true, default: [] },
      zones: { type: 'string' },
      'java-threads': { type: 'string' },
      'read-mib': { type: 'string' },
      'log-mib': { type: 'string' },
      backlog: { type: 'string' },
      queues: { type: 'string' },
      clients: { type: 'string' },
      groups: { type: 'string' },
      messages: { type: 'string' },
      rates: { type: 'string', default: '200,500,1000,2000,4000' },
      topics: { type: 'string' },
      'groups-per-topic': { type: 'string' },
      tags: { type: 'string' },
      json: { type: 'string' }
    }
  })
  if (values.guard && values.peers !== '') {
    throw new Error('--guard compares ours with the floor: leave --peers out.')
  }
  const unset = values.set.find(text => !/^\w+=/.test(text))
  if (unset !== undefined) throw new Error(`--set ${unset}: give key=value, as in broker.conf.`)
  const times = values.guard ? GUARD : values.quick ? QUICK : FULL
  const sizes = values.quick ? QUICK_SIZES : FULL_SIZES
  const seconds = whole('seconds', values.seconds, times.seconds, SECONDS_MAX)
  const spaces = values.guard ? (['warm'] as const) : names('space', values.space, SPACES)
  const rows = values.guard ? (['1k'] as const) : rowNames(values.rows)
  if (rows.length === 0) throw new Error(`--rows: give some of ${ROWS.join(', ')}, or all.`)
  if (spaces.length === 0 && rows.some(row => (FURTHER_ROWS as readonly string[]).includes(row))) {
    throw new Error('--space none leaves ours out, which these rows are about.')
  }
  const unpaired = rows.find(row => !PAIRED_ROWS.includes(row))
  if (values.pairs !== undefined && unpaired !== undefined) {
    throw new Error(`--pairs needs --rows of ${PAIRED_ROWS.join(', ')}.`)
  }
  const peers = names('peers', values.peers, PEERS)
  const hasSlices = values.pairs !== undefined && LOADS.some(({ row }) => rows.some(r => r === row))
  if (hasSlices && peers.length > 0) {
    throw new Error('--pairs measures --peers only in the row threads.')
  }
  if (values.zones !== undefined && values.guard) {
    throw new Error('--guard has its limit for the loopback: leave --zones out.')
  }
  const otherPeer = peers.find(peer => !peer.startsWith('rocketmq'))
  if (otherPeer !== undefined && values.zones !== undefined) {
    throw new Error(`--zones cannot delay ${otherPeer}: leave it out of --peers.`)
  }
  return {
    mode: values.guard ? 'guard' : 'table',
    rows: [...rows],
    seconds,
    warmupSeconds: times.warmupSeconds,
    halfSeconds: whole('half-seconds', values['half-seconds'], seconds, SECONDS_MAX),
    rounds: whole('rounds', values.rounds, times.rounds, ROUNDS_MAX),
    peers,
    spaces: [...spaces],
    floor: !values['no-floor'],
    against: values.against,
    pairs: whole('pairs', values.pairs, 0, ROUNDS_MAX),
    settings: values.set,
    zones: values.zones === undefined ? null : zoneDelays(values.zones),
    javaThreads: whole('java-threads', values['java-threads'], JAVA_THREADS, JAVA_THREADS_MAX),
    sizes: {
      readMib: whole('read-mib', values['read-mib'], sizes.readMib, MIB_MAX),
      logMib: whole('log-mib', values['log-mib'], sizes.logMib, MIB_MAX),
      backlog: whole('backlog', values.backlog, sizes.backlog, BACKLOG_MAX),
      queues: whole('queues', values.queues, sizes.queues, QUEUES_MAX),
      clients: whole('clients', values.clients, sizes.clients, CLIENTS_MAX),
      groups: whole('groups', values.groups, sizes.groups, GROUPS_MAX),
      messages: whole('messages', values.messages, sizes.messages, BACKLOG_MAX)
    },
    rates: values.rates
      .split(',')
      .map(rate => whole('rates', rate, 0, RATE_MAX))
      .sort((a, b) => a - b),
    shape: {
      topics: whole('topics', values.topics, SERVICE_SHAPE.topics, TOPICS_MAX),
      groupsPerTopic: whole(
        'groups-per-topic',
        values['groups-per-topic'],
        SERVICE_SHAPE.groupsPerTopic,
        GROUPS_MAX
      ),
      tags: whole('tags', values.tags, SERVICE_SHAPE.tags, TAGS_MAX)
    },
    jsonFile: values.json ?? null
  }
}

/** In the order of `ROWS`, with those that others need. */
function rowNames(text: string): RowName[] {
  const asked = text === 'all' ? [...ROWS] : names('rows', text, ROWS)
  const hasNoLoad = asked.length > 0 && asked.every(row => row === 'secured' || row === 'tls')
  const needed = hasNoLoad || asked.some(row => AFTER_1K.includes(row)) ? ['1k'] : []
  return ROWS.filter(row => asked.includes(row) || needed.includes(row))
}

function zoneDelays(text: string): ZoneDelays {
  const [roundTripMs = 0, fsyncMs = 0] = text.split(',').map(Number)
  const isValid = /^[\d.]+,[\d.]+$/.test(text)
  if (isValid && Math.max(roundTripMs, fsyncMs) <= ZONE_DELAY_MS_MAX)
    return { roundTripMs, fsyncMs }
  throw new Error(
    `--zones ${text}: give the round trip and the fsync in ms, from 0 to ${ZONE_DELAY_MS_MAX} each, such as 0.3,1.`
  )
}

function whole(name: string, text: string | undefined, otherwise: number, max: number): number {
  if (text === undefined) return otherwise
  const number = Number(text)
  if (Number.isInteger(number) && number >= 1 && number <= max) return number
  throw new Error(`--${name} ${text}: give a whole number from 1 to ${max}.`)
}

/** A list with commas; empty or `none` for nothing. */
function names<T extends string>(option: string, text: string, known: readonly T[]): T[] {
  if (text === '' || text === 'none') return []
  const chosen = text.split(',')
  for (const name of chosen) {
    if (!known.includes(name as T)) {
      throw new Error(`--${option} ${name}: known are ${known.join(', ')}, with commas, or none.`)
    }
  }
  return known.filter(name => chosen.includes(name))
}
