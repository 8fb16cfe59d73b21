/** Turns the operator's request into the next layout of a cluster. */
import { parseNameServers } from '../../client/index.ts'
import { isListening, type Platform } from '../../platform/index.ts'
import { CommandError } from '../cli/errors.ts'
import type { DLedgerGroup } from './dledgerFiles.ts'
import {
  GATEWAYS,
  type Gateway,
  hostAndPort,
  type Layout,
  machinesOf,
  nameServersOf,
  parseMachine,
  portOf
} from './layout.ts'
import {
  guestsOf,
  losesMajority,
  withGroupCount,
  withGuestGroups,
  withMembers
} from './placement.ts'
import { newSecrets, type RotationStep, rotated } from './secrets.ts'
import { DEFAULT_CLUSTER } from './templates.ts'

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
  /** The number of groups on the machines of `group`. */
  readonly groupCount?: number | null
  /** Whether `group` is lost, and is restored from a backup on `machines`. */
  readonly recovers?: boolean
  /** A group of RocketMQ that a new group replaces. */
  readonly adopted?: DLedgerGroup | null
  /** Whether the first adopted group rejects plaintext. */
  readonly requiresTls?: boolean
  /** Whether `group` has replaced RocketMQ for good. */
  readonly isMigrated?: boolean
  /** Name servers besides those of the machines, separated by `;`; '' for none. */
  readonly otherNameServers?: string | null
  /** Services to add: `proxy`, `mqtt`, `amqp`, and `namesrv` in an adopted cluster. */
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
  readonly rotation?: RotationStep | undefined
}

export interface Plan {
  readonly layout: Layout
  /** The groups that are to be restored from a backup. */
  readonly recovering: readonly string[]
}

/** @throws CommandError if the request is invalid, or would harm the cluster of `old`. */
export async function planFor(
  platform: Platform,
  request: InitRequest,
  old: Layout | null
): Promise<Plan> {
  const base = old ?? newLayout(platform, request)
  const group = groupOf(request, base)
  const members = base.groups[group] ?? {}
  const addresses =
    (request.machines ?? request.adopted?.machines)?.map(parseMachine) ?? Object.values(members)
  if (addresses.length === 0)
    throw new CommandError(`name the machines of ${group}: -m 10.0.0.11,10.0.0.12,10.0.0.13`)
  const twice = addresses.find((address, index) => addresses.indexOf(address) < index)
  if (twice !== undefined) throw new CommandError(`${twice} is named twice`)
  if (losesMajority(members, addresses) && request.recovers !== true)
    await assertLost(platform, base, group, addresses)
  const recovers = request.recovers === true || losesMajority(members, addresses)
  const recovering = recovers ? withGuestGroups(base, group) : []

  let groups = withMembers(base, group, addresses)
  if (typeof request.groupCount === 'number')
    groups = withGroupCount(groups, group, request.groupCount)
  if (request.removes === true) {
    if (group === Object.keys(groups)[0])
      throw new CommandError(`${group} has the name servers, and stays: name another group with -g`)
    delete groups[group]
  }
  const aliases = (request.aliases ?? []).map(alias => parseMachine(alias).replace(/:\d+$/, ''))
  const recovered = [...new Set([...(base.recovered ?? []), ...recovering])]
  const layout: Layout = {
    ...rotated(platform, base, request.rotation),
    groups,
    guests: unlessEmpty(guestsOf(base, groups)),
    recovered: unlessEmpty(recovered.filter(name => name in groups)),
    aliases: [...new Set([...base.aliases, ...aliases])],
    ...servicesFor(request, base),
    adoption: adoptionFor(request, base, group)
  }
  if (nameServersOf(layout) === '')
    throw new CommandError(
      'the cluster needs name servers: add --nameServers host:port, or --with namesrv'
    )
  if (request.adopted) assertBeside(request.adopted, layout)
  return { layout, recovering }
}

/** cluster.json has a list only if the cluster uses its feature. */
function unlessEmpty(list: readonly string[]): readonly string[] | undefined {
  return list.length === 0 ? undefined : list
}

function newLayout(platform: Platform, request: InitRequest): Layout {
  const { adopted, company } = request
  const { serverPasswords, ...secrets } = newSecrets(platform)
  const common = {
    clusterName: adopted?.clusterName ?? request.clusterName ?? DEFAULT_CLUSTER,
    groups: {},
    gateways: [],
    aliases: [],
    inPlace: request.inPlace === true,
    ...secrets
  }
  if (!adopted) return { ...common, serverPasswords }
  const { account, plainAcl, nameServers } = adopted
  const mode = request.requiresTls === true ? 'enforcing' : 'permissive'
  return {
    ...common,
    lacksNameServers: true,
    otherNameServers: nameServers === '' ? [] : parseNameServers(nameServers),
    adoption: { account, plainAcl, tls: company ? mode : 'none', settings: {}, brokers: {} }
  }
}

/** Returns the group that the request is about, and rejects options that do not fit the cluster. */
function groupOf(request: InitRequest, base: Layout): string {
  const { adopted } = request
  for (const name of [request.clusterName, adopted?.clusterName])
    if ((name ?? base.clusterName) !== base.clusterName)
      throw new CommandError(`this is the directory of ${base.clusterName}: use a new one with -d`)
  if (request.inPlace === true && !base.inPlace)
    throw new CommandError('this directory was written without --inPlace: use a new one with -d')
  const group = request.group ?? adopted?.name ?? Object.keys(base.groups)[0] ?? 'broker-a'
  for (const name of [group, base.clusterName])
    if (!NAME.test(name) || name in {})
      throw new CommandError(`"${name}": use a letter, then up to 62 letters, digits, _ and -`)
  if (adopted && adopted.name !== group)
    throw new CommandError(
      `the group keeps its name ${adopted.name}, on which offsets depend: omit -g`
    )
  const needsGroup = request.removes === true || request.recovers === true
  if (needsGroup && base.groups[group] === undefined)
    throw new CommandError(
      `this directory has no group ${group}${request.recovers === true ? ': a recovery needs the directory of the lost cluster' : ''}`
    )
  return group
}

/**
 * Rejects unless all machines of a group are replaced, and none responds. Otherwise the operator
 * may have forgotten -g, and new folders would start a second group under the same name.
 */
async function assertLost(
  { network }: Platform,
  layout: Layout,
  group: string,
  addresses: readonly string[]
): Promise<void> {
  const machines = machinesOf(layout).filter(machine => machine.group === group)
  const responds = async (): Promise<boolean> => {
    const probes = machines.map(machine =>
      isListening(network, machine.host.replace(/[[\]]/g, ''), portOf(machine, 'broker'))
    )
    return (await Promise.all(probes)).includes(true)
  }
  if (machines.some(({ address }) => addresses.includes(address)) || (await responds()))
    throw new CommandError(
      `${group} runs on ${machines.map(({ address }) => address).join()}, and most of them must stay: replace one at a time, or name another group with -g. To restore it from a backup, add --recover`
    )
}

function servicesFor(
  { gateways: added, otherNameServers }: InitRequest,
  base: Layout
): Pick<Layout, 'gateways' | 'lacksNameServers' | 'otherNameServers'> {
  const names = [...base.gateways, ...(added ?? [])]
  const unknown = names.find(name => name !== 'namesrv' && !GATEWAYS.includes(name as Gateway))
  if (unknown !== undefined) throw new CommandError(`"${unknown}": use ${GATEWAYS.join(', ')}`)
  const others = otherNameServers ?? base.otherNameServers?.join(';') ?? ''
  return {
    gateways: GATEWAYS.filter(name => names.includes(name)),
    lacksNameServers: names.includes('namesrv') ? undefined : base.lacksNameServers,
    otherNameServers: others === '' ? undefined : parseNameServers(others)
  }
}

function adoptionFor(request: InitRequest, base: Layout, group: string): Layout['adoption'] {
  const { adopted, isMigrated, recovers, removes } = request
  const { adoption } = base
  if (isMigrated === true && adoption?.settings[group] === undefined)
    throw new CommandError(
      `${group} has not replaced a group of RocketMQ: name one that has with -g`
    )
  if (adoption === undefined) {
    if (!adopted) return undefined
    throw new CommandError(
      "this cluster has its own accounts and TLS, which RocketMQ's clients lack: use a new directory with -d"
    )
  }
  const [settings, brokers] = [{ ...adoption.settings }, { ...adoption.brokers }]
  if (isMigrated === true || recovers === true || removes === true) delete brokers[group]
  if (removes === true) delete settings[group]
  if (adopted) {
    if (group in base.groups && !(group in brokers))
      throw new CommandError(`this directory already has a group ${group}`)
    const isOpen = ({ account }: Pick<DLedgerGroup, 'account'>): boolean => account === null
    if (isOpen(adopted) !== isOpen(adoption) || adopted.plainAcl !== adoption.plainAcl)
      throw new CommandError(
        `${group} has other accounts than this directory was written for: use a new one with -d`
      )
    // Lines are matched by their position, so the keys of a group stay as they were adopted.
    settings[group] ??= adopted.settings
    brokers[group] = adopted.brokers
  }
  return { ...adoption, settings, brokers }
}

/** Rejects ports of the new members that the brokers of RocketMQ use until the cutover. */
function assertBeside({ name, sockets }: DLedgerGroup, layout: Layout): void {
  for (const machine of machinesOf(layout).filter(({ group }) => group === name)) {
    const { host, port } = hostAndPort(machine.address)
    const own = [port - 2, port, port + 2, portOf(machine, 'member')].map(each => `${host}:${each}`)
    const taken = own.find(socket => sockets.includes(socket))
    if (taken !== undefined)
      throw new CommandError(
        `RocketMQ uses ${taken}: give ${host} another port in -m, such as :20911`
      )
  }
}
