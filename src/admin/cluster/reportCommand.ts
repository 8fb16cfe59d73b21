import { fileProblem, reasonOf } from '../../platform/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { value } from '../cli/options.ts'

/** Size of the tail of each log file that is included, bytes. */
const LOG_BYTES_MAX = 2 * 1024 * 1024
const LOG_FILE = /\.log$/
/** Values that follow these words may be secrets, in both logs and settings. */
const SECRET =
  /((?:secret|password|token|credential|accesskey)\w*["']?\s*[=:]\s*["']?)[^\s"',;}]+/gi
const SETTING = /(secret|password|credential|accesskey|initauthenticationuser)(?!required)/i

export const report = command({
  name: 'report',
  description:
    'Write one archive for a bug report: versions, settings, status and logs, without messages and secrets',
  example: '-f ./report.zip',
  options: {
    clusterName: value('c', 'only this cluster'),
    file: value('f', 'archive to write (default ledgermq-report-<time>.zip)'),
    logDirectory: value('l', 'logs of this machine (default: where its brokers write them)')
  },
  async *run(context, { clusterName, file, logDirectory }) {
    const { platform } = context
    const files = new Map<string, Buffer>()
    await addCluster(context, clusterName, files)
    await addLogs(context, logDirectory, files)
    const time = new Date(platform.clock.wallMs()).toISOString().slice(0, 19).replaceAll(':', '-')
    const path = file ?? `ledgermq-report-${time}.zip`
    const { zipSync } = await import('fflate')
    const archive = Buffer.from(zipSync(Object.fromEntries(files)))
    await platform.disk.writeFileAtomic(path, archive).catch((error: unknown) => {
      const problem = fileProblem(error, () => ': name another file with -f')
      throw problem === null ? error : new CommandError(problem, { cause: error })
    })
    yield { path, files: [...files.keys()] }
  },
  text: ({ path, files }) =>
    `${path} has ${files.length} files: ${files.join(', ')}.\nIt names hosts, topics, groups and clients. Review it before you publish it.\n`
})

/** Adds the responses of brokers and name servers, or their errors. */
async function addCluster(
  context: CommandContext,
  only: string | null,
  files: Map<string, Buffer>
): Promise<void> {
  const { admin } = context
  const add = async (name: string, query: () => Promise<unknown>): Promise<void> => {
    const response = await query().catch((error: unknown) => ({ error: reasonOf(error) }))
    files.set(name, Buffer.from(`${JSON.stringify(response, plain, 2)}\n`))
  }
  const { nameServers, brokers } = admin
  await add('clusters.json', () => nameServers.membership())
  for (const address of nameServers.addresses)
    await add(`${fileOf(address)}/nameServer.json`, () => nameServers.config(address))
  const known = await (only === null
    ? nameServers.clusters().then(({ brokers }) => [...brokers.values()])
    : nameServers.clusterBrokers(only)
  ).catch(() => [])
  const all = known.flatMap(({ addresses }) => [...addresses.values()])
  for (const [at, address] of all.entries()) {
    const folder = fileOf(address)
    context.progress(`querying ${address}`, at, all.length)
    await add(`${folder}/status.json`, () => brokers.runtimeInfo(address))
    await add(`${folder}/raft.json`, () => brokers.raftStatus(address))
    await add(`${folder}/settings.json`, () => brokers.config(address))
    await add(`${folder}/topics.json`, () => admin.topics.all(address))
    await add(`${folder}/groups.json`, () => admin.topics.groups(address))
  }
}

function fileOf(address: string): string {
  return address.replaceAll(/[^\w.-]/g, '_')
}

/** Writes maps as objects, and hides secret settings. */
function plain(key: string, value: unknown): unknown {
  if (SETTING.test(key) && typeof value === 'string' && value !== '') return '***'
  return value instanceof Map ? Object.fromEntries(value) : value
}

async function addLogs(
  { io, platform }: CommandContext,
  requested: string | null,
  files: Map<string, Buffer>
): Promise<void> {
  const { disk } = platform
  const directory =
    requested ?? io.env['LEDGERMQ_LOG_DIR'] ?? `${io.env['HOME'] ?? ''}/logs/rocketmqlogs`
  const names = (await disk.list(directory)).filter(({ name }) => LOG_FILE.test(name))
  if (names.length === 0 && requested !== null)
    throw new CommandError(`${requested} has no log files`)
  for (const { name, bytes } of names) {
    const file = await disk.open(`${directory}/${name}`)
    const length = Math.min(bytes, LOG_BYTES_MAX)
    const text = Buffer.alloc(length)
    await file.read(text, 0, length, bytes - length).finally(() => file.close())
    files.set(`logs/${name}`, Buffer.from(text.toString('utf8').replaceAll(SECRET, '$1***')))
  }
}
