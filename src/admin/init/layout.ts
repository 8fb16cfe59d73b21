/** The machines and services of a cluster that `mqadmin init` has written. */
import { groupBy } from '../../platform/index.ts'
import type { Credentials } from '../../protocol/index.ts'
import { CommandError } from '../cli/errors.ts'

/** Default ports. Each is named after its setting, except the first four. */
const PORTS = {
  nameServer: 9876,
  broker: 10_911,
  member: 40_911,
  console: 8082,
  metricsPromExporterPort: 5557,
  grpcServerPort: 8081,
  remotingListenPort: 8080,
  mqttPort: 1883,
  mqttTlsPort: 8883,
  mqttWebSocketPort: 8083,
  amqpPort: 5672
}
export type PortName = keyof typeof PORTS
/** A broker also listens 2 below and 2 above its port. */
const ALL_PORTS = [...Object.values(PORTS), PORTS.broker - 2, PORTS.broker + 2]
/** Range of a broker's port in which all ports of its machine are between 1024 and 65535. */
const BROKER_PORT_MIN = PORTS.broker + 1024 - PORTS.mqttPort
const BROKER_PORT_MAX = PORTS.broker + 65_535 - PORTS.member
const MACHINE = /^(\[[\da-f:.]+\]|\w(?:[\w.-]*\w)?)(?::(\d+))?$/

export const GATEWAYS = ['proxy', 'mqtt', 'amqp'] as const
export type Gateway = (typeof GATEWAYS)[number]

/**
 * The accounts of proxies, gateways and the console. The brokers create all of them at once, so a
 * gateway that is added later is admitted without a restart of the brokers.
 */
export const SERVER_ACCOUNTS: readonly string[] = [
  ...GATEWAYS.flatMap(name => [`${name}-1`, `${name}-2`]),
  'console-1'
]

/** The content of cluster.json. */
export interface Layout {
  readonly clusterName: string
  /** Addresses of the machines, by broker group and member id. */
  readonly groups: Readonly<Record<string, Readonly<Record<string, string>>>>
  readonly gateways: readonly Gateway[]
  /** Further names and addresses in the servers' certificates. */
  readonly aliases: readonly string[]
  /** Whether the servers run in their folders, without the install script. */
  readonly inPlace: boolean
  readonly passwords: { readonly admin: string; readonly inner: string; readonly console: string }
  /**
   * The passwords of `SERVER_ACCOUNTS`. A directory of 0.6.0 has none: its brokers do not know
   * these accounts, so all its servers use `inner`.
   */
  readonly serverPasswords?: Readonly<Record<string, string>>
  /** Signs the messages between gateways. It is present together with `serverPasswords`. */
  readonly peerSecret?: string
  /** The content of secrets.key. */
  readonly secretsKey: string
  /** The keys that `secretsKey` has replaced, the newest first. Older backups need them. */
  readonly formerKeys?: readonly string[] | undefined
  /** The secrets that the last rotation has replaced, until they are revoked. */
  readonly previous?: PreviousSecrets | undefined
  /** The addresses of members whose files are in the folder of another member on their host. */
  readonly guests?: readonly string[] | undefined
  /** The groups that were restored from a backup. Members join the first one by themselves. */
  readonly recovered?: readonly string[] | undefined
  /** Name servers that this directory does not describe, as `host:port`. */
  readonly otherNameServers?: readonly string[] | undefined
  /** Whether no machine runs a name server. */
  readonly lacksNameServers?: boolean | undefined
  readonly adoption?: Adoption | undefined
}

/** Servers accept these too, while the machines are installed one at a time. */
export interface PreviousSecrets {
  /** The password of `inner`; missing if the brokers had another account, or keep theirs. */
  readonly inner?: string | undefined
  readonly peerSecret: string
  /** When the previous passwords expire, in the format of ISO 8601. */
  readonly validUntil: string
}

/** The parts of a RocketMQ cluster that its clients rely on. They replace our defaults. */
export interface Adoption {
  /** A super user or admin of RocketMQ; null if it has no access control. */
  readonly account: Credentials | null
  /** The content of plain_acl.yml; null without `aclEnable`. */
  readonly plainAcl: string | null
  /** `none`: clients and servers use plaintext. Otherwise the value of `tls.server.mode`. */
  readonly tls: 'none' | 'permissive' | 'enforcing'
  /** RocketMQ's settings, by group. A group that is added later gets those of the first. */
  readonly settings: Readonly<Record<string, Readonly<Record<string, string>>>>
  /** The addresses of RocketMQ's brokers, for each group whose migration is not finished. */
  readonly brokers: Readonly<Record<string, readonly string[]>>
}

/** A member of a group, with the services that its files describe. */
export interface Machine {
  /** `host`, or `host:port` with a broker port other than the default. */
  readonly address: string
  /** An IPv6 address has brackets. */
  readonly host: string
  /** Name of its folder. */
  readonly folder: string
  /** Begins the names of a guest's files and store, such as `broker-b.`; '' for other members. */
  readonly prefix: string
  readonly group: string
  readonly id: string
  /** Distance of all its ports from the defaults. */
  readonly portOffset: number
  /** Names as in `ledgermq-<service>.service`. */
  readonly services: readonly ('namesrv' | 'broker' | 'console' | Gateway)[]
}

/**
 * Returns a machine's address in the form that cluster.json has.
 * @throws CommandError unless it is a host, optionally with the broker's port.
 */
export function parseMachine(text: string): string {
  const isBareIpv6 = /^[^[]*:.*:/.test(text)
  const [, host = '', port = PORTS.broker] =
    MACHINE.exec((isBareIpv6 ? `[${text}]` : text).toLowerCase()) ?? []
  // A URL rejects 10.0.0.256, and rewrites 10.0.11 and 010.0.0.1, which programs read differently.
  const parsed = URL.canParse(`http://${host}`) ? new URL(`http://${host}`).hostname : ''
  const isValid = parsed === host || (host.startsWith('[') && parsed !== '')
  if (!isValid || ['', '0.0.0.0', '[::]'].includes(parsed) || host.includes('..'))
    throw new CommandError(`"${text}" is not the name or IP address of a machine`)
  if (Number(port) < BROKER_PORT_MIN || Number(port) > BROKER_PORT_MAX)
    throw new CommandError(
      `${text}: use a port from ${BROKER_PORT_MIN} to ${BROKER_PORT_MAX}, or none. It is the broker's, and moves the machine's other ports too`
    )
  return Number(port) === PORTS.broker ? parsed : `${parsed}:${Number(port)}`
}

/** Splits an address that `parseMachine` has returned. */
export function hostAndPort(address: string): { host: string; port: number } {
  const [, host, port = PORTS.broker] = MACHINE.exec(address)!
  return { host: host!, port: Number(port) }
}

/** Lists the members. The first has the console; the first two have name servers and gateways. */
export function machinesOf(layout: Layout): Machine[] {
  const { groups, gateways, guests = [], lacksNameServers } = layout
  const members = Object.entries(groups).flatMap(([group, addresses]) =>
    Object.entries(addresses).map(([id, address]) => ({
      group,
      id,
      address,
      ...hostAndPort(address)
    }))
  )
  const owners = members.filter(({ address }) => !guests.includes(address))
  return members.map(member => {
    const { port, ...identity } = member
    const index = owners.indexOf(member)
    const owner = index < 0 ? owners.find(({ host }) => host === member.host) : member
    if (owner === undefined)
      throw new CommandError(
        `${member.group} on ${member.host} is installed with the folder of a member that would leave: move or remove it first`
      )
    // An adopted group has other ports beside RocketMQ, and loops copy folders by their hosts.
    const name = layout.adoption !== undefined && !layout.inPlace ? owner.host : owner.address
    const hasFrontEnds = index === 0 || index === 1
    return {
      ...identity,
      // scp takes a name with a colon for that of a remote file.
      folder: name.replace(/[[\]]/g, '').replaceAll(':', '_'),
      prefix: index < 0 ? `${member.group}.` : '',
      portOffset: port - PORTS.broker,
      services: [
        ...(hasFrontEnds && lacksNameServers !== true ? (['namesrv'] as const) : []),
        'broker',
        ...(hasFrontEnds ? gateways : []),
        ...(index === 0 ? (['console'] as const) : [])
      ]
    }
  })
}

/**
 * Returns the member that should lead each group that shares a host with another group, so that no
 * host has two leaders before each has one.
 */
export function preferredLeaders(machines: readonly Machine[]): Map<string, Machine> {
  const leaders = new Map<string, Machine>()
  const load = ({ host }: Machine): number =>
    [...leaders.values()].filter(leader => leader.host === host).length
  for (const [group, members] of groupBy(machines, machine => machine.group)) {
    const shares = ({ host }: Machine): boolean =>
      machines.some(other => other.host === host && other.group !== group)
    if (members.some(shares))
      leaders.set(
        group,
        members.reduce((best, each) => (load(each) < load(best) ? each : best))
      )
  }
  return leaders
}

/** Returns the brokers' account; null in an adopted cluster without access control. */
export function innerAccountOf({
  adoption,
  serverPasswords,
  passwords
}: Layout): Credentials | null {
  return adoption !== undefined && serverPasswords === undefined
    ? adoption.account
    : { accessKey: 'inner', secretKey: passwords.inner }
}

/** Returns the account with which a service of this machine signs its requests to the brokers. */
export function accountOf(
  layout: Layout,
  machine: Machine,
  service: Gateway | 'console'
): Credentials | null {
  const peers = machinesOf(layout).filter(({ services }) => services.includes(service))
  const accessKey = `${service}-${peers.findIndex(({ address }) => address === machine.address) + 1}`
  const secretKey = layout.serverPasswords?.[accessKey]
  return secretKey === undefined ? innerAccountOf(layout) : { accessKey, secretKey }
}

export function portOf({ portOffset }: Machine, name: PortName): number {
  return PORTS[name] + portOffset
}

export function addressOf(machine: Machine, name: PortName): string {
  return `${machine.host}:${portOf(machine, name)}`
}

export function addressesOf(
  layout: Layout,
  service: 'namesrv' | Gateway,
  port: PortName
): string[] {
  return machinesOf(layout)
    .filter(({ services }) => services.includes(service))
    .map(machine => addressOf(machine, port))
}

/** Returns all name servers, separated by `;`. */
export function nameServersOf(layout: Layout): string {
  const own = addressesOf(layout, 'namesrv', 'nameServer')
  return [...new Set([...own, ...(layout.otherNameServers ?? [])])].join(';')
}

/** Returns all ports that a member and its services may use. */
export function portsOf(address: string): number[] {
  return ALL_PORTS.map(port => port + hostAndPort(address).port - PORTS.broker)
}

/** Finds a member in another layout, where it may have another address. */
export function sameMember(among: readonly Machine[], { group, id }: Machine): Machine | undefined {
  return among.find(each => each.group === group && each.id === id)
}

/** Returns the lines of secrets.key. The first one encrypts. */
export function keysOf({ secretsKey, formerKeys = [] }: Layout): string[] {
  return [secretsKey, ...formerKeys]
}
