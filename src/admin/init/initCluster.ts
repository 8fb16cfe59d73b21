/** Writes the directory of a cluster: a folder for each machine, and the operator's own files. */
import { dirname, join, resolve } from 'node:path'
import {
  checkCertificate,
  type Disk,
  issueCertificate,
  type KeyAndCertificate,
  makeAuthority,
  type Platform,
  readPem,
  readText,
  reasonOf
} from '../../platform/index.ts'
import { CommandError } from '../cli/errors.ts'
import {
  checkMachines,
  GATEWAYS,
  type Gateway,
  type Layout,
  type Machine,
  machinesOf,
  membersFor,
  parseMachine,
  SERVER_ACCOUNTS
} from './layout.ts'
import { DEFAULT_CLUSTER, machineFiles, prometheusFile, updatedText } from './templates.ts'

const LAYOUT = 'cluster.json'
/** The authorities that clients trust. */
export const TRUSTED = 'clients-ca.pem'
/** A company's certificate and key, without their endings. */
const COMPANY = 'authorities/company'
const OWN_NAMES = [LAYOUT, TRUSTED, 'authorities', 'prometheus.yml']
const SECRET_MODE = 0o600
const PASSWORD_BYTES = 18
const KEY_BYTES = 32
/** Begins with a letter: an object does not keep the order of numeric keys. */
const NAME = /^[a-zA-Z][\w-]{0,62}$/

/** On a later run, a missing value keeps that of the earlier runs. */
export interface InitRequest {
  readonly directory: string
  /** All machines of the group, each as `host`, or as `host:port` to move all its ports. */
  readonly machines?: readonly string[] | null
  /** Default: the first group, `broker-a` in a new cluster. */
  readonly group?: string | null
  /** Whether `group` leaves the cluster. Its folders stay. */
  readonly removes?: boolean
  readonly clusterName?: string | null
  /** Services to add: `proxy`, `mqtt`, `amqp`. */
  readonly gateways?: readonly string[] | null
  /** Names and addresses to add to the servers' certificates. */
  readonly aliases?: readonly string[] | null
  /**
   * Whether the files name paths in the machine's folder. A server then runs there, with the
   * variables of `conf/environment` and `-c conf/<its file>`.
   */
  readonly inPlace?: boolean
  /** Paths of a company's certificate for all servers, its key, and its authorities. */
  readonly company?: { readonly cert: string; readonly key: string; readonly ca: string } | null
  /** Whether all certificates are issued again. */
  readonly renews?: boolean
}

export interface InitResult {
  /** Absolute. */
  readonly directory: string
  readonly layout: Layout
  readonly machines: readonly Machine[]
  /** The machines before this run; none on the first. */
  readonly before: readonly Machine[]
  /** Paths that were written, relative to `directory`. */
  readonly written: readonly string[]
  readonly warnings: readonly string[]
}

/**
 * Creates the directory or updates it. Keeps its secrets and edited lines. `approve` is called
 * before the first write, and may throw too.
 * @throws CommandError for invalid input; nothing has then been written.
 */
export async function initCluster(
  platform: Platform,
  request: InitRequest,
  approve: (layout: Layout, before: Layout | null) => Promise<void> = async () => {}
): Promise<InitResult> {
  const directory = resolve(request.directory)
  const draft = new Draft(platform.disk, directory)
  const old = await readLayout(draft)
  const layout = layoutFor(platform, request, old)
  const machines = machinesOf(layout)
  const before = old === null ? [] : machinesOf(old)
  checkMachines(machines)
  const clash = machines.find(({ folder }) => OWN_NAMES.includes(folder))
  if (clash) throw new CommandError(`${clash.folder} cannot name a machine: use its address`)
  await approve(layout, old)

  const certificates = new Certificates(draft, old === null)
  await certificates.prepare(request.company ?? null)
  const renews =
    request.renews === true || !!request.company || old?.aliases.length !== layout.aliases.length
  for (const machine of machines) {
    const { folder, group, id } = machine
    const former = before.find(each => each.group === group && each.id === id)
    const isReplaced = former !== undefined && former.folder !== folder
    if (isReplaced || former === undefined) await draft.claim(folder, former?.folder)
    const formerFiles = former && machineFiles(old!, former, join(directory, former.folder))
    for (const [path, text] of machineFiles(layout, machine, join(directory, folder)))
      await draft.update(`${folder}/${path}`, formerFiles?.get(path), text)
    const isNewGroup = old?.groups[group] === undefined
    const renewsOwn = renews || isReplaced || former === undefined
    await certificates.addFor(machine, layout.aliases, isNewGroup, renewsOwn)
  }
  await draft.update(
    'prometheus.yml',
    old ? prometheusFile(old) : undefined,
    prometheusFile(layout)
  )
  // It is written last, so that an interrupted change can be repeated.
  await draft.put(LAYOUT, `${JSON.stringify(layout, null, 2)}\n`)
  const written = await draft.write()
  return { directory, layout, machines, before, written, warnings: draft.warnings }
}

/** Returns null for a new cluster. */
async function readLayout(draft: Draft): Promise<Layout | null> {
  const text = await draft.read(LAYOUT)
  if (text === null) {
    if ((await draft.disk.list(draft.directory)).length === 0) return null
    throw new CommandError(`${draft.directory} has other files, and no ${LAYOUT}: use a new one`)
  }
  try {
    const layout = JSON.parse(text) as Layout
    for (const machine of machinesOf(layout)) machineFiles(layout, machine, '')
    return layout
  } catch (error) {
    throw new CommandError(`${draft.path(LAYOUT)} is damaged: restore it`, { cause: error })
  }
}

function layoutFor({ random }: Platform, request: InitRequest, old: Layout | null): Layout {
  const password = (): string => random.bytes(PASSWORD_BYTES).toString('hex')
  const base: Layout = old ?? {
    clusterName: request.clusterName ?? DEFAULT_CLUSTER,
    groups: {},
    gateways: [],
    aliases: [],
    inPlace: request.inPlace === true,
    passwords: { admin: password(), inner: password(), console: password() },
    serverPasswords: Object.fromEntries(SERVER_ACCOUNTS.map(name => [name, password()])),
    peerSecret: password(),
    secretsKey: random.bytes(KEY_BYTES).toString('base64')
  }
  if ((request.clusterName ?? base.clusterName) !== base.clusterName)
    throw new CommandError(`this is the directory of ${base.clusterName}: use a new one with -d`)
  if (request.inPlace === true && !base.inPlace)
    throw new CommandError('this directory was written without --inPlace: use a new one with -d')
  const group = request.group ?? Object.keys(base.groups)[0] ?? 'broker-a'
  for (const name of [group, base.clusterName])
    if (!NAME.test(name) || name in {})
      throw new CommandError(`"${name}": use a letter, then up to 62 letters, digits, _ and -`)
  if (request.removes === true && base.groups[group] === undefined)
    throw new CommandError(`this directory has no group ${group}`)
  const members = base.groups[group] ?? {}
  const addresses = request.machines?.map(parseMachine) ?? Object.values(members)
  if (addresses.length === 0)
    throw new CommandError(`name the machines of ${group}: -m 10.0.0.11,10.0.0.12,10.0.0.13`)
  const twice = addresses.find((address, index) => addresses.indexOf(address) < index)
  if (twice !== undefined) throw new CommandError(`${twice} is named twice`)
  const gateways = [...base.gateways, ...(request.gateways ?? [])]
  const unknown = gateways.find(name => !GATEWAYS.includes(name as Gateway))
  if (unknown !== undefined) throw new CommandError(`"${unknown}": use ${GATEWAYS.join(', ')}`)
  const aliases = (request.aliases ?? []).map(alias => parseMachine(alias).replace(/:\d+$/, ''))
  const groups: Record<string, Layout['groups'][string]> = {
    ...base.groups,
    [group]: membersFor(group, members, addresses)
  }
  if (request.removes === true) {
    if (group === Object.keys(groups)[0])
      throw new CommandError(`${group} has the name servers, and stays: name another group with -g`)
    delete groups[group]
  }
  return {
    ...base,
    groups,
    gateways: GATEWAYS.filter(name => gateways.includes(name)),
    aliases: [...new Set([...base.aliases, ...aliases])]
  }
}

/** Adds the authorities and the machines' certificates to a draft. */
class Certificates {
  readonly #draft: Draft
  readonly #isNewCluster: boolean

  constructor(draft: Draft, isNewCluster: boolean) {
    this.#draft = draft
    this.#isNewCluster = isNewCluster
  }

  /** Provides what the servers' certificates come from: a company's files, or an authority. */
  async prepare(company: NonNullable<InitRequest['company']> | null): Promise<void> {
    const draft = this.#draft
    if (company !== null) {
      const read = (path: string): Promise<string> => readPem(draft.disk, path)
      await draft.putPair(COMPANY, { key: await read(company.key), cert: await read(company.cert) })
      const trusted = await read(company.ca)
      if (trusted.includes('PRIVATE KEY'))
        throw new CommandError(`${company.ca} is for all clients, but has a private key: remove it`)
      // A running cluster trusts its earlier authorities: they are changed in several steps.
      if (this.#isNewCluster) await draft.put(TRUSTED, trusted)
    } else if (this.#isNewCluster) {
      const authority = await makeAuthority('servers')
      await draft.putPair('authorities/servers/ca', authority)
      await draft.put(TRUSTED, authority.cert)
    }
  }

  /** Adds the certificates that a machine lacks; with `renews`, both. */
  async addFor(
    { folder, group, id, host }: Machine,
    aliases: readonly string[],
    isNewGroup: boolean,
    renews: boolean
  ): Promise<void> {
    const draft = this.#draft
    const conf = `${folder}/conf`
    const members = `authorities/members/${group}/ca`
    if (isNewGroup && (await draft.read(`${members}.pem`)) === null)
      await draft.putPair(members, await makeAuthority(`members of ${group}`))
    const isDue = async (name: string): Promise<boolean> =>
      renews || (await draft.read(`${conf}/${name}`)) === null
    if ((await isDue('member.pem')) || (await isDue('member.key')))
      await draft.putPair(`${conf}/member`, await issueCertificate(await draft.pair(members), id))
    if (await isDue('ca.pem')) await draft.put(`${conf}/ca.pem`, await draft.need(`${members}.pem`))
    const hosts = [host, ...aliases].map(name => name.replace(/[[\]]/g, ''))
    if ((await isDue('server.pem')) || (await isDue('server.key')))
      await draft.putPair(`${conf}/server`, await this.#forServer(hosts))
    if (await isDue(TRUSTED)) await draft.put(`${conf}/${TRUSTED}`, await draft.need(TRUSTED))
  }

  async #forServer(hosts: readonly string[]): Promise<KeyAndCertificate> {
    const draft = this.#draft
    if ((await draft.read(`${COMPANY}.pem`)) === null)
      return await issueCertificate(await draft.pair('authorities/servers/ca'), 'LedgerMQ', hosts)
    const [pair, trusted] = [await draft.pair(COMPANY), await draft.need(TRUSTED)]
    try {
      for (const host of checkCertificate(pair, trusted, hosts))
        draft.warnings.push(
          `The certificate does not name ${host}: some clients will reject it. Under a public authority, its broker does not start.`
        )
    } catch (error) {
      const steps = this.#isNewCluster
        ? ''
        : `. To change the authority, see docs/operating/secrets.md`
      throw new CommandError(`the certificate cannot be used: ${reasonOf(error)}${steps}`, {
        cause: error
      })
    }
    return pair
  }
}

/** Changes of a directory, which are kept in memory until all input has been accepted. */
class Draft {
  readonly disk: Disk
  readonly directory: string
  readonly warnings: string[] = []
  readonly #texts = new Map<string, string>()
  /** Former names of folders, by their new ones. */
  readonly #moves = new Map<string, string>()

  constructor(disk: Disk, directory: string) {
    this.disk = disk
    this.directory = directory
  }

  path(name: string): string {
    return join(this.directory, name)
  }

  /** Returns the text that a file will have; null if there is no such file. */
  async read(name: string): Promise<string | null> {
    const path = this.path(name.replace(/^[^/]+/, folder => this.#moves.get(folder) ?? folder))
    if (this.#texts.has(name)) return this.#texts.get(name)!
    return (await this.disk.exists(path)) ? await readText(this.disk, path) : null
  }

  async need(name: string): Promise<string> {
    const text = await this.read(name)
    if (text === null) throw new CommandError(`${this.path(name)} is missing: restore it`)
    return text
  }

  async pair(name: string): Promise<KeyAndCertificate> {
    return { key: await this.need(`${name}.key`), cert: await this.need(`${name}.pem`) }
  }

  async put(name: string, text: string): Promise<void> {
    if ((await this.read(name)) !== text) this.#texts.set(name, text)
  }

  async putPair(name: string, { key, cert }: KeyAndCertificate): Promise<void> {
    await this.put(`${name}.key`, key)
    await this.put(`${name}.pem`, cert)
  }

  /** Creates a file, or changes the lines that differ from those that were generated `before`. */
  async update(name: string, before: string | undefined, after: string): Promise<void> {
    const { text, missed } = updatedText((await this.read(name)) ?? after, before ?? after, after)
    for (const line of missed)
      this.warnings.push(`${this.path(name)} keeps a line that you edited. It should be: ${line}`)
    await this.put(name, text)
  }

  /** Reserves a folder for a new machine. It takes over that of the machine that it replaces. */
  async claim(folder: string, replaced: string | undefined): Promise<void> {
    // An interrupted run has renamed it.
    if (replaced !== undefined && !(await this.disk.exists(this.path(replaced)))) return
    if (await this.disk.exists(this.path(folder)))
      throw new CommandError(`${this.path(folder)} is left from an earlier machine: move it away`)
    if (replaced !== undefined) this.#moves.set(folder, replaced)
  }

  /** Returns the names of the files that it wrote. */
  async write(): Promise<string[]> {
    for (const [to, from] of this.#moves) await this.disk.rename(this.path(from), this.path(to))
    for (const [name, text] of this.#texts) {
      const mode = /\.(pem|yml)$/.test(name) && !text.includes('KEY-') ? undefined : SECRET_MODE
      await this.disk.makeDirectory(dirname(this.path(name)))
      await this.disk.writeFileAtomic(this.path(name), Buffer.from(text), mode)
    }
    return [...this.#texts.keys()]
  }
}
