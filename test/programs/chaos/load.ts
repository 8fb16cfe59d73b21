/**
 * The process with the clients of a run: `load.js SERVER [java]`. The collector gets their actions and
 * observations as history.
 */
import process from 'node:process'
import { SeededRandom } from '../../helpers/seededRandom.ts'
import { asApplication } from '../production/environment.ts'
import { RESEND_TOPIC, Resends } from '../sim/resends.ts'
import { Bus, Recorder, Subject } from './bus.ts'
import { Consumers } from './consumers.ts'
import { type HistoryEvent, sharedNowMs } from './events.ts'
import { JavaClients } from './javaClients.ts'
import { Producers } from './producers.ts'
import { OffsetRegister } from './register.ts'
import { JAVA_CLIENTS, LOOSE, ORDERED, PAUSE_FACTOR } from './topics.ts'

export type LoadRequest =
  | { op: 'open'; nameServers: string; senderMs: number; looseMs: number }
  | { op: 'counts' }
  /** The producers end; resolves when their last send is settled. */
  | { op: 'drain' }
  /** Everything is read, delivered and looked up; resolves to the number of batches of history. */
  | { op: 'finish' }

export interface LoadCounts {
  acknowledged: number
  failed: number
  delivered: number
  /** ms since the last acknowledgement. */
  sinceMs: number
}

/** The Java clients are secondary: their senders pause this many times as long as ours. */
const JAVA_PAUSES = 10
/** Mean pause of the resending clients, ms. */
const RESEND_PAUSE_MS = 20 * PAUSE_FACTOR

const [server = '', withJava] = process.argv.slice(2)
const bus = await Bus.open(server)
bus.exitWithServer()

interface Running {
  recorder: Recorder
  producers: Producers
  consumers: Consumers
  register: OffsetRegister
  resends: Resends
  java: JavaClients[]
}
let running: Running | null = null

bus.serve<LoadRequest>(Subject.load, async request => {
  if (request.op === 'open') return open(request)
  if (running === null) throw new Error('the load was not opened')
  const { recorder, producers, consumers, register, resends, java } = running
  switch (request.op) {
    case 'counts': {
      const counts: LoadCounts = { ...producers.counts(), delivered: consumers.delivered }
      for (const { acknowledged, failed } of java) {
        counts.acknowledged += acknowledged
        counts.failed += failed
      }
      return counts
    }
    case 'drain':
      await Promise.all([producers, register, ...java].map(each => each.drain()))
      await resends.finish()
      return null
    case 'finish': {
      await consumers.finish([ORDERED, LOOSE, ...JAVA_CLIENTS.map(({ topic }) => topic)])
      await register.finish()
      await recordResends(resends, recorder)
      await Promise.all([
        consumers.leave(),
        ...[producers, register, resends, ...java].map(each => each.close())
      ])
      await consumers.close()
      running = null
      return recorder.end()
    }
  }
})

async function recordResends(resends: Resends, recorder: Recorder): Promise<void> {
  const client = 'resends'
  for (const call of resends.calls) {
    const kind = call.position === null ? 'unknown' : 'ok'
    recorder.add({ at: call.returnMs, client, op: 'call', kind, ...call })
  }
  for (const copy of await resends.copies())
    recorder.add({ at: sharedNowMs(), client, op: 'copy', kind: 'ok', ...copy })
}

async function open(request: Extract<LoadRequest, { op: 'open' }>): Promise<null> {
  const { nameServers, senderMs, looseMs } = request
  const recorder = new Recorder(bus, 'load')
  const producers = new Producers(nameServers, recorder, { senderMs, looseMs })
  const consumers = new Consumers(nameServers, recorder)
  const register = new OffsetRegister(nameServers, recorder)
  await producers.open()
  await consumers.open()
  await register.open()
  const resends = new Resends({
    client: { nameServers, ...asApplication },
    topic: RESEND_TOPIC,
    random: new SeededRandom(1),
    pauseMs: RESEND_PAUSE_MS,
    nowMs: sharedNowMs
  })
  await resends.start()
  producers.start()
  register.start()
  const java: JavaClients[] = []
  for (const client of withJava === 'java' ? JAVA_CLIENTS : []) {
    const pauseMs = senderMs * JAVA_PAUSES
    const report = (event: HistoryEvent): void => {
      if (event.op === 'deliver') consumers.saw(event)
    }
    java.push(await JavaClients.start(client, nameServers, pauseMs, recorder, report))
  }
  running = { recorder, producers, consumers, register, resends, java }
  return null
}
