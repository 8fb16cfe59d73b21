import { MemoryShare } from './memoryShare.ts'

/** The shares of a server's memory, and their contents. */
export const MEMORY_SHARES = {
  connections: 'objects and kernel buffers of connections',
  input: 'requests that are incomplete or not yet stored',
  deliveries: 'messages that are being read, or wait for a consumer',
  output: 'responses that clients have not read',
  log: "the log's tail, and entries on their way to the disk and to other members",
  caches: 'cached indexes and old messages',
  state: 'tables: topics, offsets, leases, sessions'
} as const
export type ShareName = keyof typeof MEMORY_SHARES

const BROKER = {
  connections: 8,
  input: 6,
  deliveries: 6,
  output: 6,
  log: 16,
  caches: 10,
  state: 20
}

/** Percent of the budget by kind of server. The rest is for Node.js, its code and its garbage. */
const PERCENTAGES = {
  broker: BROKER,
  tieredBroker: { ...BROKER, caches: 26 },
  gateway: { connections: 16, input: 8, deliveries: 16, output: 6, state: 10 },
  proxy: { connections: 10, input: 16, deliveries: 8, output: 8, state: 12 },
  nameServer: { connections: 12, input: 12, output: 8, caches: 8, state: 20 }
} satisfies Record<string, Partial<Record<ShareName, number>>>
export type ServerKind = keyof typeof PERCENTAGES

export interface MemoryUsage {
  readonly usedBytes: number
  readonly limitBytes: number
}

/** Divides a server's memory into shares, so that their limits together fit into it. */
export class MemoryBudget {
  readonly totalBytes: number
  /** A share that this kind of server does not use has a limit of 0. */
  readonly shares: Readonly<Record<ShareName, MemoryShare>>

  constructor(kind: ServerKind, totalBytes: number) {
    const percentages: Partial<Record<string, number>> = PERCENTAGES[kind]
    const shares = Object.keys(MEMORY_SHARES).map(name => [
      name,
      new MemoryShare(Math.floor((totalBytes * (percentages[name] ?? 0)) / 100))
    ])
    this.totalBytes = totalBytes
    this.shares = Object.fromEntries(shares)
  }
}
