/**
 * The console with many topics and consumer groups: how long its lists take, and what an open browser
 * tab costs the brokers:
 *
 *   node build/bench/scenarios/console.js [--topics 10000] [--groups 5000] [--rounds 9] [--seconds 60]
 *     [--filled 1000]
 *
 * Each group has offsets in the eight queues of a topic with messages. `--filled` topics have
 * messages in all their queues. Linux only.
 */
import { join } from 'node:path'
import process from 'node:process'
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Admin } from '../../src/client/index.ts'
import {
  CreateTopicListRequestBody,
  RequestCode,
  SubscriptionGroupConfig,
  SubscriptionGroupList,
  TopicConfig
} from '../../src/protocol/index.ts'
import { Brokers } from '../brokers.ts'
import { cpuSeconds } from '../harness/processes.ts'
import { runLoad, until } from '../harness/system.ts'
import { median } from '../report/figures.ts'

const { values: options } = parseArgs({
  options: {
    topics: { type: 'string', default: '10000' },
    groups: { type: 'string', default: '5000' },
    filled: { type: 'string', default: '1000' },
    rounds: { type: 'string', default: '9' },
    seconds: { type: 'string', default: '60' }
  }
})
const QUEUES = 8
/** Topics with messages, which the groups share. */
const READ = Math.min(Number(options.filled), Number(options.topics))
/** Most topics or groups of one request. */
const LIST_MAX = 1_000
const SENDERS = 64
/** Longer than the console caches broker responses, ms. */
const PAUSE_MS = 3_000
/** Time between two reloads of a page that updates itself, ms. */
const RELOAD_MS = 5_000
const START_TIMEOUT_MS = 60_000

const names = (kind: string, count: string): string[] =>
  Array.from({ length: Number(count) }, (_, i) => `${kind}-${i}`)

const brokers = await Brokers.start({ name: 'console', members: 3, settings: {} })
try {
  const leader = brokers.addresses[await brokers.leader()]!
  await fill(leader)
  const port = Number(brokers.namesrv.split(':')[1]) + 1
  const program = join(process.cwd(), 'bin', 'mqdashboard')
  const env = { HOME: brokers.directory }
  brokers.launch('console', [program, '-n', brokers.namesrv, '-p', String(port)], env)
  const url = `http://127.0.0.1:${port}`
  await until(START_TIMEOUT_MS, () => fetch(`${url}/style.css`).then(isOk, () => null))
  const pid = brokers.pid(await brokers.leader())
  for (const path of ['/topics', '/groups', '/']) {
    const before = cpuSeconds(pid)
    const tookMs = (await timeOf(url + path)).toFixed(0)
    const cpuMs = ((cpuSeconds(pid) - before) * 1_000).toFixed(0)
    process.stdout.write(`${path}: first load ${tookMs} ms, ${cpuMs} ms of the leader's CPU\n`)
  }
  for (const path of ['/', '/groups', '/topics', '/groups?sort=-ageMs', '/topics?q=42&sort=-lag']) {
    const times: number[] = []
    for (let round = 0; round < Number(options.rounds); round++) {
      await pause(PAUSE_MS)
      times.push(await timeOf(url + path))
    }
    const [middle, most] = [median(times), Math.max(...times)].map(ms => ms.toFixed(0))
    process.stdout.write(`${path}: median ${middle} ms, at most ${most} ms\n`)
  }
  await shares('no tab', () => Promise.resolve())
  for (const path of ['/', '/groups', '/topics']) await shares(path, () => timeOf(url + path))
} finally {
  await brokers.end()
}

/** Prints the share of a core that each broker needs while something is done every five seconds. */
async function shares(what: string, reload: () => Promise<unknown>): Promise<void> {
  const pids = brokers.addresses.map((_, member) => brokers.pid(member))
  const before = pids.map(cpuSeconds)
  for (let left = Number(options.seconds); left > 0; left -= RELOAD_MS / 1_000) {
    await reload()
    await pause(RELOAD_MS)
  }
  const used = pids.map(
    (pid, i) => ((cpuSeconds(pid) - before[i]!) * 100) / Number(options.seconds)
  )
  process.stdout.write(
    `${what}: ${used.map(share => `${share.toFixed(1)} %`).join(', ')} of a core\n`
  )
}

async function timeOf(url: string): Promise<number> {
  const startMs = performance.now()
  const response = await fetch(url)
  await response.text()
  if (!response.ok) throw new Error(`${url}: ${response.status}`)
  return performance.now() - startMs
}

function isOk({ ok }: Response): true | null {
  return ok || null
}

async function fill(leader: string): Promise<void> {
  const admin = new Admin({ nameServers: brokers.namesrv })
  const topics = names('topic', options.topics)
  const groups = names('group', options.groups)
  const put = async <T>(code: number, all: readonly T[], encode: (part: T[]) => Buffer) => {
    for (let at = 0; at < all.length; at += LIST_MAX)
      await admin.invoke(leader, code, {}, encode(all.slice(at, at + LIST_MAX)))
  }
  await put(RequestCode.UPDATE_AND_CREATE_TOPIC_LIST, topics, part =>
    CreateTopicListRequestBody.encode({
      topicConfigList: part.map(topicName =>
        TopicConfig.of({ topicName, readQueueNums: QUEUES, writeQueueNums: QUEUES })
      )
    })
  )
  await put(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST, groups, part =>
    SubscriptionGroupList.encode({
      groupConfigList: part.map(groupName => SubscriptionGroupConfig.of({ groupName }))
    })
  )
  const load = { topics: READ, queues: QUEUES, messages: READ * QUEUES * 20, size: 100 }
  const words = Object.entries(load).flatMap(([name, value]) => [`--${name}`, String(value)])
  await runLoad('loads/sendLoad.js', [
    '--address',
    leader,
    '--topic',
    'topic',
    '--rotate',
    ...words
  ])
  let next = 0
  const commit = async (): Promise<void> => {
    while (next < groups.length) {
      const i = next
      next += 1
      for (let queueId = 0; queueId < QUEUES; queueId++) {
        const queue = { topic: topics[i % READ]!, brokerName: 'bench', queueId }
        await admin.offsets.set(leader, groups[i]!, queue, 1 + (i % 7))
      }
    }
  }
  await Promise.all(Array.from({ length: SENDERS }, commit))
  await admin.close()
}
