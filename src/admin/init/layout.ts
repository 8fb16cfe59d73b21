/** The machines and services of a cluster that `mqadmin init` has written. */
import { isLoopback } from '../../platform/index.ts'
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
}

export interface Machine {
  /** `host`, or `host:port` with a broker port other than the default. */
  readonly address: string
  /** An IPv6 address has brackets. */
  readonly host: string
  /** Name of its folder. */
  readonly folder: string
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

/** Lists the machines. The first has the console; the first two have name servers and gateways. */
export function machinesOf({ groups, gateways }: Layout): Machine[] {
  const members = Object.entries(groups).flatMap(([group, addresses]) =>
    Object.entries(addresses).map(([id, address]) => ({ group, id, address }))
  )
  return members.map((member, index) => {
    const [, host, port = PORTS.broker] = MACHINE.exec(member.address)!
    return {
      ...member,
      host: host!,
      // scp takes a name with a colon for that of a remote file.
      folder: member.address.replace(/[[\]]/g, '').replaceAll(':', '_'),
      portOffset: Number(port) - PORTS.broker,
      services: [
        ...(index < 2 ? (['namesrv', 'broker', ...gateways] as const) : (['broker'] as const)),
        ...(index === 0 ? (['console'] as const) : [])
      ]
    }
  })
}

/** Returns the account with which a service of this machine signs its requests to the brokers. */
export function accountOf(
  layout: Layout,
  machine: Machine,
  service: Gateway | 'console'
): Credentials {
  const peers = machinesOf(layout).filter(({ services }) => services.includes(service))
  const accessKey = `${service}-${peers.findIndex(({ address }) => address === machine.address) + 1}`
  const secretKey = layout.serverPasswords?.[accessKey]
  return secretKey === undefined
    ? { accessKey: 'inner', secretKey: layout.passwords.inner }
    : { accessKey, secretKey }
}

export function portOf({ portOffset }: Machine, name: PortName): number {
  return PORTS[name] + portOffset
}

export function addressOf(machine: Machine, name: PortName): string {
  return `${machine.host}:${portOf(machine, name)}`
}

/** Returns the addresses of a service, separated by `;`. */
export function addressesOf(layout: Layout, service: 'namesrv' | Gateway, port: PortName): string {
  return machinesOf(layout)
    .filter(({ services }) => services.includes(service))
    .map(machine => addressOf(machine, port))
    .join(';')
}

/**
 * Returns the members of a group that is to run on `addresses`. A machine that stays keeps its id,
 * and a new one takes that of a machine that leaves, else an unused one.
 * @throws CommandError if the group would lose its majority.
 */
export function membersFor(
  group: string,
  before: Readonly<Record<string, string>>,
  addresses: readonly string[]
): Record<string, string> {
  const known = Object.values(before)
  const added = addresses.filter(address => !known.includes(address))
  const stayCount = addresses.length - added.length
  if (known.length > 0 && stayCount <= known.length / 2)
    throw new CommandError(
      `${group} runs on ${known.join()}, and most of them must stay: replace one at a time, or name another group with -g`
    )
  const members: Record<string, string> = {}
  for (const [id, address] of Object.entries(before)) {
    const next = addresses.includes(address) ? address : added.shift()
    if (next !== undefined) members[id] = next
  }
  for (let number = 0; added.length > 0; number++) members[`n${number}`] ??= added.shift()!
  return members
}

/** @throws CommandError if two machines would share a port, or could not reach each other. */
export function checkMachines(machines: readonly Machine[]): void {
  const local = machines.filter(({ host }) => isLoopback(host))
  if (local.length > 0 && local.length < machines.length)
    throw new CommandError(`${local[0]!.address} is a loopback address: the others cannot reach it`)
  const owners = new Map<string, Machine>()
  for (const machine of machines)
    for (const port of ALL_PORTS) {
      const key = `${local.length > 0 ? '' : machine.host}:${port + machine.portOffset}`
      const other = owners.get(key)
      if (other !== undefined)
        throw new CommandError(
          `${other.address} (${other.group}) and ${machine.address} (${machine.group}) would use the same ports: name each machine once, or add ports such as :10911 and :10931`
        )
      owners.set(key, machine)
    }
}
