/** Named clusters of a user (`mqadmin context`), so that commands need no addresses and keys. */
import { dirname } from 'node:path'
import { table } from '../text/format.ts'
import { command } from './command.ts'
import { CommandError } from './errors.ts'
import { readSecret } from './input.ts'
import type { CommandIo, ToolCredentials } from './io.ts'
import { argument, flag, NAME_SERVERS, value } from './options.ts'

/** The file contains secret keys. */
const MODE = 0o600
const NAME = /^[\w.-]{1,64}$/

interface Cluster extends ToolCredentials {
  /** Same format as `-n`. */
  readonly nameServers: string
}

interface Contexts {
  selected: string
  readonly clusters: Record<string, Cluster>
}

function pathOf({ env }: CommandIo): string {
  const base = env['XDG_CONFIG_HOME'] || `${env['HOME'] ?? ''}/.config`
  return `${base}/ledgermq/contexts.json`
}

async function readContexts(io: CommandIo): Promise<Contexts> {
  const path = pathOf(io)
  const { disk } = io.platform
  if (!(await disk.exists(path))) return { selected: '', clusters: {} }
  try {
    return JSON.parse((await disk.readFile(path)).toString('utf8')) as Contexts
  } catch (error) {
    throw new CommandError(`${path} cannot be read: repair or remove it`, { cause: error })
  }
}

/**
 * Returns the cluster of `--context` or LEDGERMQ_CONTEXT, else the selected one if NAMESRV_ADDR is
 * not set; null if there is none.
 */
export async function currentCluster(io: CommandIo, named: string | null): Promise<Cluster | null> {
  const name = named ?? io.env['LEDGERMQ_CONTEXT'] ?? ''
  if (name === '' && (io.env['NAMESRV_ADDR'] ?? '').trim() !== '') return null
  const { selected, clusters } = await readContexts(io)
  if (name !== '' && clusters[name] === undefined)
    throw new CommandError(`there is no context ${name}: mqadmin context lists them`)
  return clusters[name || selected] ?? null
}

/**
 * Returns the account of the context that has one of these name servers, preferring the selected
 * context; null if there is none.
 */
export async function accountFor(
  io: CommandIo,
  nameServers: string
): Promise<ToolCredentials | null> {
  const split = (list: string): string[] => list.split(/[;,]/).map(address => address.trim())
  const addresses = split(nameServers).filter(address => address !== '')
  const { selected, clusters } = await readContexts(io)
  for (const cluster of [clusters[selected], ...Object.values(clusters)]) {
    const { nameServers: own = '', accessKey, secretKey } = cluster ?? {}
    if (accessKey === undefined || secretKey === undefined) continue
    if (split(own).some(address => addresses.includes(address))) return { accessKey, secretKey }
  }
  return null
}

const CONTEXTS = table('%-1s %-24s  %s%n', '#|#Name|#Name Servers')

export const contextCommand = command({
  name: 'context',
  description: 'List named clusters, select one for the next commands, or create one with -n',
  example: 'local -n 127.0.0.1:9876',
  options: {
    name: argument(),
    accessKey: value('a', 'with -n: account for this cluster'),
    secretKey: value('s', 'with -n: its secret key; - reads standard input'),
    delete: flag('d', 'remove it'),
    ...NAME_SERVERS
  },
  async *run(context, options) {
    const { io } = context
    const { name, namesrvAddr: nameServers, accessKey } = options
    const contexts = await readContexts(io)
    const { clusters } = contexts
    if (name === null) {
      for (const [name, { nameServers }] of Object.entries(clusters))
        yield { name, nameServers, selected: name === contexts.selected }
      return
    }
    if (!NAME.test(name)) throw new CommandError(`${name}: use letters, digits, _, - and .`)
    if (nameServers !== null) {
      const secretKey = await readSecret(io, options.secretKey)
      if ((accessKey === null) !== (secretKey === null))
        throw new CommandError('specify both -a and -s, or neither')
      clusters[name] = {
        nameServers,
        ...(accessKey === null || secretKey === null ? {} : { accessKey, secretKey })
      }
    }
    const cluster = clusters[name]
    if (cluster === undefined)
      throw new CommandError(`there is no context ${name}: create it with -n host:port`)
    if (options.delete) delete clusters[name]
    contexts.selected = options.delete ? '' : name
    const path = pathOf(io)
    await io.platform.disk.makeDirectory(dirname(path))
    await io.platform.disk.writeFileAtomic(path, Buffer.from(JSON.stringify(contexts)), MODE)
    yield { name, nameServers: cluster.nameServers, selected: !options.delete }
    if (!options.delete && (io.env['NAMESRV_ADDR'] ?? '') !== '')
      context.warn(
        'NAMESRV_ADDR is set and takes precedence: unset it, or add --context to each command'
      )
  },
  head: ({ name }) => (name === null ? CONTEXTS.head() : ''),
  text({ name, nameServers, selected }, options) {
    if (options.name === null) return CONTEXTS.row(selected ? '*' : '', name, nameServers)
    return selected
      ? `Commands without -n now use ${name}, ${nameServers}.\n`
      : `Removed ${name}.\n`
  }
})
