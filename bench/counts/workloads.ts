import { pause } from '../../src/platform/index.ts'
import { SERVICE_SHAPE } from '../harness/options.ts'
import { BACKLOG_BODY_BYTES, BacklogLoad } from '../loads/backlogLoad.ts'
import { type ClientModule, KINDS, type Kind, runKind } from '../loads/kindLoad.ts'
import { ServiceLoad } from '../loads/serviceLoad.ts'
import { CLIENT } from './calls.ts'
import type { CountsByKind } from './compare.ts'
import type { Workload } from './simulation.ts'

const KIND_MESSAGES = 2_048
/** Lets a new consumer begin to wait for messages, and its last acknowledgements be stored. */
const SETTLE_MS = 500
/** Counted code runs unoptimized, so this load is smaller than that of the row. */
const SHAPE = { ...SERVICE_SHAPE, topics: 50 }
const SERVICES_MESSAGES = 1_000
const SERVICES_RATE = 500
const WARM_UP_RATE = 10_000
/** Six times the smallest tail cache. */
const BACKLOG_MESSAGES = 20_000
const BACKLOG_READS = 200
/** The most that any reader may read for a message, whatever was recorded. */
const READ_BYTES_MAX = BACKLOG_BODY_BYTES + 8 * 1024

const client = {
  ...(await import(`${CLIENT}index.js`)),
  ...(await import(`${CLIENT}admin.js`))
} as ClientModule

function workloadOf(kind: Kind): Workload {
  return {
    name: kind.name,
    run: async (platform, target, measure) => {
      const plan = { kind, topic: 'BenchKind', messages: KIND_MESSAGES, platform }
      const counts = await runKind(client, target, plan, async sendAndHandle => {
        await pause(platform.clock, SETTLE_MS)
        return measure(async () => {
          await sendAndHandle()
          await pause(platform.clock, SETTLE_MS)
          return KIND_MESSAGES
        })
      })
      return { [kind.name]: counts }
    }
  }
}

const services: Workload = {
  name: 'services',
  async run(platform, { address }, measure) {
    const load = new ServiceLoad(platform, address, SHAPE)
    const send = async (rate: number): Promise<number> => {
      const report = await load.run(rate, SERVICES_MESSAGES / rate)
      if (report.deliveredShare !== 1 || report.failedSends + report.failedPulls > 0)
        throw new Error(`requests failed, or deliveries are wrong: ${JSON.stringify(report)}`)
      return SERVICES_MESSAGES
    }
    await load.createTopics()
    await load.subscribe()
    // The first message of a queue and the first offset of a group cost more than later ones.
    await send(WARM_UP_RATE)
    await pause(platform.clock, SETTLE_MS)
    return { services: await measure(() => send(SERVICES_RATE)) }
  }
}

const backlog: Workload = {
  name: 'backlog',
  settings: { tailCacheBytes: '4194304', enablePropertyFilter: 'true' },
  async run(platform, { address }, measure) {
    const load = new BacklogLoad(platform, address)
    await load.createTopics()
    await load.fill(sent => sent < BACKLOG_MESSAGES)
    await pause(platform.clock, SETTLE_MS)
    const go = (done: number): boolean => done < BACKLOG_READS
    const readers = {
      'backlog, pulled': () => load.catchUp({ services: 1 }, go),
      'backlog, by tag': () => load.catchUp({ services: 4, expression: 'tag0' }, go),
      'backlog, by SQL92': () => load.catchUp({ services: 1, expression: 'TAGS IS NOT NULL' }, go),
      'backlog, popped': () => load.pop(go),
      'query by key': () => load.queryByKey(go),
      'offset by time': () => load.offsetByTime(go)
    }
    const counts: CountsByKind = {}
    for (const [kind, read] of Object.entries(readers)) {
      counts[kind] = await measure(read)
      if (!(counts[kind].readBytes <= READ_BYTES_MAX))
        throw new Error(`${kind}: ${counts[kind].readBytes} bytes were read for a message`)
    }
    return counts
  }
}

export const WORKLOADS: readonly Workload[] = [...KINDS.map(workloadOf), services, backlog]
