/** Reads the configuration files of a DLedger group that a new group is to replace. */
import { dirname, join } from 'node:path'
import { type Disk, readText, reasonOf } from '../../platform/index.ts'
import {
  type Credentials,
  INITIAL_USER_KEYS,
  inFile,
  initialUsers,
  isInheritedKey,
  loadYaml,
  readSettings
} from '../../protocol/index.ts'
import { CommandError } from '../cli/errors.ts'
import { parseMachine } from './layout.ts'
import { DEFAULT_CLUSTER } from './templates.ts'

const LISTEN_PORT = '10911'
/** The new members' port if they share the machines with RocketMQ, and that of each next one. */
const [BESIDE_PORT, PORT_STEP] = [20_911, 20]
/** Keys that the files of `mqadmin init` have in any case. */
const OWN_KEYS = /^(brokerClusterName|brokerName|namesrvAddr|metricsExporterType)$/
const ACL_FILE = 'plain_acl.yml'

export interface DLedgerGroup {
  readonly clusterName: string
  readonly name: string
  /** Empty if the brokers get them from their command line. */
  readonly nameServers: string
  /** The brokers' addresses for clients, in the order of `dLegerPeers`. */
  readonly brokers: readonly string[]
  /** The ports that they use, as `host:port`. */
  readonly sockets: readonly string[]
  /** Addresses for new members on the same machines. */
  readonly machines: readonly string[]
  readonly settings: Readonly<Record<string, string>>
  readonly account: Credentials | null
  readonly plainAcl: string | null
  readonly warnings: readonly string[]
}

interface BrokerFile {
  readonly path: string
  readonly entries: ReadonlyMap<string, string>
}

/**
 * Reads one file for each member, and optionally a plain_acl.yml. `operator` is the account for a
 * secured group whose files name none.
 * @throws CommandError unless the files describe one whole group.
 */
export async function readDLedgerGroup(
  disk: Disk,
  paths: readonly string[],
  operator: Credentials | null
): Promise<DLedgerGroup> {
  const isAcl = (path: string): boolean => /\.ya?ml$/.test(path)
  const files: BrokerFile[] = []
  for (const path of paths.filter(each => !isAcl(each)))
    files.push(await readBrokerFile(disk, path))
  const [first] = files
  if (first === undefined) throw new CommandError("--adopt needs the brokers' files")
  const { entries } = first
  for (const key of ['brokerClusterName', 'brokerName', 'dLegerGroup']) {
    const other = files.find(file => file.entries.get(key) !== entries.get(key))
    if (other !== undefined)
      throw new CommandError(
        `${first.path} and ${other.path} differ in ${key}: adopt one group at a time`
      )
  }
  const members = membersOf(files)
  const keys = [...new Set(files.flatMap(file => [...file.entries.keys()]))].filter(
    key => isInheritedKey(key) && !OWN_KEYS.test(key)
  )
  const sourceOf = (key: string): BrokerFile => files.find(file => file.entries.has(key))!
  const settingOf = (key: string): string => sourceOf(key).entries.get(key)!
  const settings = Object.fromEntries(keys.map(key => [key, settingOf(key)]))
  const plainAcl = isOn(settings['aclEnable'])
    ? await readAclFile(disk, paths.find(isAcl), first.path)
    : null
  const hasUsers = isOn(settings['authenticationEnabled']) || isOn(settings['authorizationEnabled'])
  const account =
    plainAcl === null && !hasUsers ? null : (operator ?? (await accountIn(first, plainAcl)))
  return {
    clusterName: entries.get('brokerClusterName') ?? DEFAULT_CLUSTER,
    name: entries.get('brokerName')!,
    nameServers: entries.get('namesrvAddr') ?? '',
    brokers: members.map(({ host, port }) => `${host}:${port}`),
    sockets: members.flatMap(({ host, port, logPort }) =>
      [port - 2, port, port + 1, logPort].map(each => `${host}:${each}`)
    ),
    machines: members.map(({ host }, index) => {
      const earlier = members.slice(0, index).filter(other => other.host === host).length
      return parseMachine(`${host}:${BESIDE_PORT + earlier * PORT_STEP}`)
    }),
    settings,
    account,
    plainAcl,
    warnings: keys
      .filter(key => files.some(file => file.entries.get(key) !== settingOf(key)))
      .map(key => `The files differ in ${key}. All members get the value of ${sourceOf(key).path}.`)
  }
}

function isOn(value: string | undefined): boolean {
  return value?.toLowerCase() === 'true'
}

async function readBrokerFile(disk: Disk, path: string): Promise<BrokerFile> {
  const text = await readText(disk, path)
  const entries = new Map(
    [...inFile(path, () => readSettings(text, {}))].flatMap(([key, value]) =>
      value.trim() === '' ? [] : [[key, value.trim()] as const]
    )
  )
  if (!isOn(entries.get('enableDLegerCommitLog')))
    throw new CommandError(
      `${path} lacks enableDLegerCommitLog=true: for other brokers, use mqadmin migrate check (docs/start/migration.md)`
    )
  for (const key of ['brokerName', 'dLegerPeers', 'dLegerSelfId'])
    if (!entries.has(key)) throw new CommandError(`${path} lacks ${key}`)
  return { path, entries }
}

function membersOf(
  files: readonly BrokerFile[]
): { host: string; port: number; logPort: number }[] {
  const [{ path, entries }] = files as [BrokerFile]
  const peers = entries.get('dLegerPeers')!.match(/[^;\s]+/g) ?? []
  return peers.map(peer => {
    const [, id, peerHost, logPort] = /^([^-]+)-(.+):(\d+)$/.exec(peer) ?? []
    if (id === undefined)
      throw new CommandError(`${path}: "${peer}" in dLegerPeers is not id-host:port`)
    const file = files.find(each => each.entries.get('dLegerSelfId') === id)
    if (file === undefined)
      throw new CommandError(
        `no file has dLegerSelfId=${id}: name that of each member, with commas`
      )
    const port = file.entries.get('listenPort') ?? LISTEN_PORT
    if (!/^\d{1,5}$/.test(port))
      throw new CommandError(`${file.path}: listenPort=${port} is not a port`)
    const host = parseMachine(file.entries.get('brokerIP1') ?? peerHost!)
    return { host, port: Number(port), logPort: Number(logPort) }
  })
}

/** RocketMQ has the file in conf, and its samples for DLedger in conf/dledger. */
async function readAclFile(disk: Disk, named: string | undefined, beside: string): Promise<string> {
  if (named !== undefined) return await readText(disk, named)
  for (const path of [join(dirname(beside), ACL_FILE), join(dirname(beside), '..', ACL_FILE)])
    if (await disk.exists(path)) return await readText(disk, path)
  throw new CommandError(`${beside} has aclEnable=true: add its ${ACL_FILE} to the list of --adopt`)
}

/** Returns an account that may read all of RocketMQ. */
async function accountIn(
  { path, entries }: BrokerFile,
  plainAcl: string | null
): Promise<Credentials> {
  const found = plainAcl === null ? superUserIn(entries) : await adminIn(plainAcl)
  if (found !== undefined) return found
  throw new CommandError(
    `${path} has access control, and no file names an admin: set LEDGERMQ_ACCESS_KEY and LEDGERMQ_SECRET_KEY to one`
  )
}

function superUserIn(entries: ReadonlyMap<string, string>): Credentials | undefined {
  const values = Object.fromEntries(INITIAL_USER_KEYS.map(key => [key, entries.get(key) ?? '']))
  // The inner account is last. It is in use, so its password is current.
  const user = initialUsers(values as Record<(typeof INITIAL_USER_KEYS)[number], string>, []).at(-1)
  return user && { accessKey: user.username, secretKey: user.password }
}

async function adminIn(plainAcl: string): Promise<Credentials | undefined> {
  const yaml = await loadYaml()
  try {
    const file = yaml.read(plainAcl) as { accounts?: (Credentials & { admin?: string })[] } | null
    const admins = (file?.accounts ?? []).filter(each => isOn(each.admin) && each.secretKey)
    // Permissions of the admin would restrict whitelisted clients during the cutover.
    const admin = admins.find(each => !('topicPerms' in each || 'groupPerms' in each)) ?? admins[0]
    return admin && { accessKey: admin.accessKey, secretKey: admin.secretKey }
  } catch (error) {
    throw new CommandError(`${ACL_FILE} cannot be read: ${reasonOf(error)}`, { cause: error })
  }
}
