import { pause } from '../../src/platform/index.ts'
import { SERVICE_SHAPE } from '../harness/options.ts'
import { type ClientModule, KINDS, type Kind, runKind } from '../loads/kindLoad.ts'
import { ServiceLoad } from '../loads/serviceLoad.ts'
import { CLIENT } from './calls.ts'
import type { Workload } from './simulation.ts'

const KIND_MESSAGES = 2_048
/** Lets a new consumer begin to wait for messages, and its last acknowledgements be stored. */
const SETTLE_MS = 500
/** Counted code runs unoptimized, so this load is smaller than that of the row. */
const SHAPE = { ...SERVICE_SHAPE, topics: 50 }
const SERVICES_MESSAGES = 1_000
const SERVICES_RATE = 500
const WARM_UP_RATE = 10_000

const client = (await import(`${CLIENT}index.js`)) as ClientModule

function workloadOf(kind: Kind): Workload {
  return {
    name: kind.name,
    run: (platform, target, measure) => {
      const plan = { kind, topic: 'BenchKind', messages: KIND_MESSAGES, platform }
      return runKind(client, target, plan, async sendAndHandle => {
        await pause(platform.clock, SETTLE_MS)
        return measure(KIND_MESSAGES, async () => {
          await sendAndHandle()
          await pause(platform.clock, SETTLE_MS)
        })
      })
    }
  }
}

const services: Workload = {
  name: 'services',
  async run(platform, { address }, measure) {
    const load = new ServiceLoad(platform, address, SHAPE)
    const send = async (rate: number): Promise<void> => {
      const report = await load.run(rate, SERVICES_MESSAGES / rate)
      if (report.deliveredShare !== 1 || report.failedSends + report.failedPulls > 0)
        throw new Error(`requests failed, or deliveries are wrong: ${JSON.stringify(report)}`)
    }
    await load.createTopics()
    await load.subscribe()
    // The first message of a queue and the first offset of a group cost more than later ones.
    await send(WARM_UP_RATE)
    await pause(platform.clock, SETTLE_MS)
    return measure(SERVICES_MESSAGES, () => send(SERVICES_RATE))
  }
}

export const WORKLOADS: readonly Workload[] = [...KINDS.map(workloadOf), services]
