/**
 * Draws a flame graph of the leader of three brokers under the load of `sendLoad.ts`:
 *
 *   npm run profile -- --seconds 15 --size 1024
 *
 * The graph is a page in `.clinic`. Linux only.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { Brokers } from '../brokers.ts'
import { runLoad, until } from '../harness/system.ts'

const TOPIC = 'Profile'
const FOLDER = resolve('.clinic')
const LEADER_TIMEOUT_MS = 120_000

const { values } = parseArgs({
  options: { seconds: { type: 'string', default: '15' }, size: { type: 'string', default: '1024' } }
})

// Clinic is an optional peer dependency: npm keeps it in its cache, outside of node_modules.
const { peerDependencies } = JSON.parse(readFileSync('package.json', 'utf8'))
console.error('Looking for Clinic; the first time, npm fetches some 700 packages …')
const clinic = execFileSync(
  'npm',
  ['exec', '--yes', '--prefer-offline', '--loglevel=error']
    .concat(`--package=clinic@${peerDependencies.clinic}`)
    .concat('--call=command -v clinic'),
  { encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }
).trim()
// Without it, Clinic prompts for permission to send usage data, and measures nothing until it gets
// input.
process.env['NO_INSIGHT'] = '1'

mkdirSync(FOLDER, { recursive: true })
const name = `leader-${new Date().toISOString().replace(/\D/g, '').slice(0, 14)}`
let collector: ChildProcess | undefined
const brokers = await Brokers.start({
  name: 'profile',
  members: 3,
  settings: { preferredLeaderId: 'n0' },
  // As bin/runserver.sh starts a broker, but without the supervisor.
  startFirst: (args, env) => {
    const broker = ['--max-semi-space-size=32', resolve('build/launch/mqbroker.js'), ...args]
    const options = ['--collect-only', '--dest=.', `--name=${name}`]
    collector = spawn(clinic, ['flame', ...options, '--', process.execPath, ...broker], {
      cwd: FOLDER,
      env: { UV_THREADPOOL_SIZE: '8', MALLOC_ARENA_MAX: '2', ...env },
      stdio: ['ignore', 'ignore', 'inherit']
    })
    return collector
  }
})
const { pid } = collector!
const collected = once(collector!, 'exit')
try {
  await until(LEADER_TIMEOUT_MS, async () => ((await brokers.findLeader()) === 0 ? true : null))
  await brokers.createTopic(TOPIC, 4)
  console.error(`Sending for ${values.seconds} s …`)
  const load = { address: brokers.addresses[0], topic: TOPIC, ...values }
  const words = Object.entries(load).map(([option, value]) => `--${option}=${value}`)
  const { messagesPerSecond } = await runLoad('loads/sendLoad.js', words)
  if ((await brokers.findLeader()) !== 0) console.error('The broker lost leadership meanwhile.')
  console.error(`${messagesPerSecond} messages a second. Drawing …`)
} finally {
  // Clinic writes its samples when its child has ended.
  if (collector!.exitCode === null) {
    const child = Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8'), 10)
    if (child > 0) process.kill(child, 'SIGTERM')
  }
  await collected
  await brokers.end()
}
const samples = `${FOLDER}/${name}.clinic-flame`
execFileSync(clinic, ['flame', '--open=false', `--visualize-only=${samples}`], {
  stdio: ['ignore', 'ignore', 'inherit']
})
rmSync(samples, { recursive: true })
console.log(`${samples}.html`)
