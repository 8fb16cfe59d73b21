/**
 * Runs the real connectors of Flink and Spark, and rocketmq-client-rust, through a failover, a restore
 * and a recreated topic. Prints TAP, and records the results for docs/reference/integrations.md.
 *
 *   [SCENARIOS=REGEX] node build/test/programs/interop/readers/main.js [flink|spark|rust ...]
 *
 * In each scenario, the job `running` keeps running, `resumed` is stopped and continues from its
 * checkpoint, and a new, strict job reads the whole topic. Each must get every message.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import root, { type Test } from 'tap'
import { type ProgramResults, type Result, recordResults } from '../results.ts'
import { build, Jobs, type ProgramId } from './jobs.ts'
import { Site } from './site.ts'

const PROGRAMS: Record<ProgramId, Omit<ProgramResults, 'results'>> = {
  flink: { name: 'Flink connector', version: '5e13440, Flink 1.15.0', faults: [] },
  spark: {
    name: 'Spark connector',
    version: 'f59289a0, Spark 2.3.0',
    faults: [
      'A query that is older than a recreated topic, or than the first message of any queue after a restore, needs `failOnDataLoss=false`, and no `maxOffsetsPerTrigger`, [to pass the gap](../operating/backup.md#consumers-after-a-restore).'
    ]
  },
  rust: { name: 'rocketmq-client-rust', version: '1.0.0', faults: [] }
}
const TOPIC = 'Orders'
const BOTH = ['running', 'resumed']

const ids = (process.argv.length > 2 ? process.argv.slice(2) : Object.keys(PROGRAMS)) as ProgramId[]
if (!ids.every(id => id in PROGRAMS))
  throw new Error(`Programs: ${Object.keys(PROGRAMS).join(' ')}`)
if (ids.some(id => id !== 'rust') && process.env['JAVA8_HOME'] === undefined)
  throw new Error('Flink and Spark need Maven, Git and a JDK 8: set JAVA8_HOME.')

root.setTimeout(0)
// The root test would end whenever it is idle.
const t = await new Promise<Test>(resolve => root.test('readers', { timeout: 0 }, t => resolve(t)))
const commands = ids.map(build)
const folder = mkdtempSync(join(tmpdir(), 'ledgermq-readers-'))
const site = new Site(t, folder)
await site.start()
const programs = ids.map((id, at) => ({
  id,
  jobs: new Jobs(commands[at]!, site.nameServer, join(folder, id)),
  results: {} as Record<string, Result>,
  failure: null as unknown
}))
t.teardown(() => {
  for (const { jobs } of programs) jobs.kill()
})

/** Runs a step in all programs that have not failed yet. */
async function inAll(step: (jobs: Jobs) => Promise<void>): Promise<void> {
  await Promise.all(
    programs.map(async program => {
      if (program.failure === null)
        program.failure = await step(program.jobs).then(() => null, String)
    })
  )
}

const start = (job: string, mode = 'lenient') =>
  inAll(jobs => jobs.run(`start ${job} ${TOPIC} ${mode}`))
const stop = (job: string) => inAll(jobs => jobs.run(`stop ${job}`))
const expect = (names: string[], bodies: string[]) => inAll(jobs => jobs.got(names, bodies))

/** The queues differ in length, so the shorter one's offsets are below those of a new topic. */
async function send(name: string): Promise<string[]> {
  return [...(await site.send(TOPIC, 0, name, 12)), ...(await site.send(TOPIC, 1, name, 4))]
}

/** The messages that the topic has. */
let stored: string[] = []
let newJobs = 0

async function scenario(title: string, play: () => Promise<void>): Promise<void> {
  const running = programs.filter(({ results }) => !Object.values(results).includes('fail'))
  if (running.length === 0 || !new RegExp(process.env['SCENARIOS'] ?? '').test(title)) return
  await play()
  const job = `new${newJobs++}`
  await start(job, 'strict')
  await expect([job], stored)
  await stop(job)
  for (const { id, failure, results } of running) {
    results[title] = failure === null ? 'pass' : 'fail'
    t.equal(failure, null, `${id}: ${title}`)
  }
  recordResults(
    'readers',
    programs.map(({ id, results }) => ({ ...PROGRAMS[id], results }))
  )
}

await site.createTopic(TOPIC)
stored = await send('first')
for (const job of BOTH) await start(job)
await expect(BOTH, stored)

await scenario('the leader is killed', async () => {
  await stop('resumed')
  await site.killLeader(TOPIC)
  stored.push(...(await send('failover')))
  await expect(['running'], stored)
  await start('resumed')
  await expect(BOTH, stored)
})

await scenario('a restore loses messages that were read', async () => {
  const backup = await site.backUp()
  await expect(BOTH, await send('lost'))
  await stop('resumed')
  await site.restore(backup)
  // More than were lost, while the other queue stays quiet.
  stored.push(...(await site.send(TOPIC, 0, 'restored', 20)))
  await expect(['running'], stored)
  await start('resumed')
  await expect(BOTH, stored)
  stored.push(...(await site.send(TOPIC, 1, 'restored', 2)))
  await expect(BOTH, stored)
})

await scenario('the topic is deleted and created again', async () => {
  await stop('resumed')
  await site.run('deleteTopic', '-c', 'C', '-t', TOPIC)
  await site.createTopic(TOPIC)
  stored = await send('recreated')
  await start('resumed')
  await expect(BOTH, stored)
})

await scenario('a restore with `--offsets dense` loses nothing', async () => {
  for (const job of BOTH) await stop(job)
  await start('strict', 'strict')
  await expect(['strict'], stored)
  await stop('strict')
  await site.restore(await site.backUp(), '--offsets', 'dense')
  stored.push(...(await send('dense')))
  await start('strict', 'strict')
  await expect(['strict'], stored)
  await stop('strict')
})

if (t.passing()) process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
t.end()
