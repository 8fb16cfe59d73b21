/** Decides which members run where, when groups and machines are added, replaced or removed. */
import { isLoopback } from '../../platform/index.ts'
import { CommandError } from '../cli/errors.ts'
import { hostAndPort, type Layout, type Machine, parseMachine, portsOf } from './layout.ts'

/** Distance between the ports of two members on one host. */
const PORT_STEP = 20
/** New groups are named from broker-a to broker-z. */
const LETTERS = 'abcdefghijklmnopqrstuvwxyz'

type Members = Layout['groups'][string]
type Groups = Record<string, Members>
export type Placement = Pick<Layout, 'groups' | 'guests' | 'inPlace'>

const hostOf = (address: string): string => hostAndPort(address).host
const hostsOf = (members: Members): string => Object.values(members).map(hostOf).sort().join()
const onHost = (host: string, address: string): string =>
  parseMachine(`${host}:${hostAndPort(address).port}`)

/** Returns whether a group would lose its majority if it ran on `addresses`. */
export function losesMajority(members: Members, addresses: readonly string[]): boolean {
  const known = Object.values(members)
  const stayCount = known.filter(address => addresses.includes(address)).length
  return known.length > 0 && stayCount <= known.length / 2
}

/**
 * Returns the members of a group that is to run on `addresses`. A machine that stays keeps its id,
 * and a new one takes that of a machine that leaves, else an unused one.
 */
function membersFor(before: Members, addresses: readonly string[]): Members {
  const added = addresses.filter(address => !Object.values(before).includes(address))
  const members: Record<string, string> = {}
  for (const [id, address] of Object.entries(before)) {
    const next = addresses.includes(address) ? address : added.shift()
    if (next !== undefined) members[id] = next
  }
  for (let number = 0; added.length > 0; number++) members[`n${number}`] ??= added.shift()!
  return members
}

/** Returns the group, and those that are installed with the folders of its machines. */
export function withGuestGroups({ groups, guests = [] }: Placement, group: string): string[] {
  const own = Object.values(groups[group] ?? {}).filter(address => !guests.includes(address))
  const isGuest = (address: string): boolean =>
    guests.includes(address) && own.map(hostOf).includes(hostOf(address))
  const others = Object.keys(groups).filter(name => Object.values(groups[name]!).some(isGuest))
  return [...new Set([group, ...others])]
}

/**
 * Returns the groups when `group` runs on `addresses`. The guests of a replaced machine move with
 * it, and a guest group that has exactly the same machines also grows and shrinks with `group`.
 */
export function withMembers(old: Placement, group: string, addresses: readonly string[]): Groups {
  const before = old.groups[group] ?? {}
  const after = membersFor(before, addresses)
  const successors = new Map(
    Object.keys(before).flatMap(id =>
      after[id] === undefined || old.guests?.includes(before[id]!)
        ? []
        : [[hostOf(before[id]!), hostOf(after[id])] as const]
    )
  )
  const groups: Groups = { ...old.groups, [group]: after }
  for (const name of withGuestGroups(old, group).slice(1)) {
    const members = old.groups[name]!
    const moved = Object.entries(members).map(([id, address]) => {
      const host = hostOf(address)
      return [id, onHost(successors.get(host) ?? host, address)] as const
    })
    const own = moved.map(([, address]) => address)
    const followers = addresses
      .map(hostOf)
      .map(host => own.find(address => hostOf(address) === host) ?? onHost(host, own[0]!))
    const hasSameHosts = hostsOf(members) === hostsOf(before)
    groups[name] = membersFor(Object.fromEntries(moved), hasSameHosts ? followers : own)
  }
  return groups
}

/**
 * Returns the groups when the machines of `group` run `count` groups in total.
 * @throws CommandError if they already run more.
 */
export function withGroupCount(before: Groups, group: string, count: number): Groups {
  const members = before[group]!
  const present = Object.values(before).filter(each => hostsOf(each) === hostsOf(members)).length
  if (count < 1 || count > LETTERS.length)
    throw new CommandError(`--groups ${count}: use a number from 1 to ${LETTERS.length}`)
  if (count < present)
    throw new CommandError(
      `these machines run ${present} groups: drain one (docs/operating/scaling.md), and forget it with -g and --remove`
    )
  const groups = { ...before }
  for (let number = present; number < count; number++) {
    const name = [...LETTERS].map(letter => `broker-${letter}`).find(each => !(each in groups))
    if (name === undefined) throw new CommandError('add further groups with -g and -m')
    const taken = Object.values(groups).flatMap(each => Object.values(each))
    groups[name] = membersFor({}, besideOthers(Object.values(members), taken))
  }
  return groups
}

/** Moves all `addresses` by the least multiple of 20 ports that keeps them clear of `taken`. */
function besideOthers(addresses: readonly string[], taken: readonly string[]): string[] {
  const used = new Set(taken.flatMap(socketsOf))
  for (let distance = PORT_STEP; ; distance += PORT_STEP) {
    const moved = addresses.map(address => {
      const { host, port } = hostAndPort(address)
      return parseMachine(`${host}:${port + distance}`)
    })
    if (!moved.flatMap(socketsOf).some(socket => used.has(socket))) return moved
  }
}

/** Servers listen on all addresses, so all loopback addresses count as one. */
function socketsOf(address: string): string[] {
  const host = hostOf(address)
  return portsOf(address).map(port => `${isLoopback(host) ? '' : host}:${port}`)
}

/**
 * Returns the guests among `groups`. A machine has one folder, which belongs to its first member. A
 * member that stays keeps its part, because the path of its store depends on it.
 */
export function guestsOf(old: Placement, groups: Groups): string[] {
  if (old.inPlace) return []
  const members = Object.entries(groups).flatMap(([group, each]) =>
    Object.entries(each).map(([id, address]) => ({ address, former: old.groups[group]?.[id] }))
  )
  const wasGuest = (former = ''): boolean => old.guests?.includes(former) === true
  const staying = members.filter(({ address, former }) => address === former)
  const guests = staying.filter(({ former }) => wasGuest(former)).map(({ address }) => address)
  const owned = new Set(
    staying.filter(({ former }) => !wasGuest(former)).map(({ address }) => hostOf(address))
  )
  const arriving = members.filter(member => !staying.includes(member))
  arriving.sort((a, b) => Number(wasGuest(a.former)) - Number(wasGuest(b.former)))
  // `checkMachines` rejects an address that two members have.
  const isUnique = (address: string): boolean =>
    members.filter(each => each.address === address).length === 1
  for (const { address } of arriving)
    if (owned.has(hostOf(address)) && isUnique(address)) guests.push(address)
    else owned.add(hostOf(address))
  return guests
}

/** @throws CommandError if two members would share ports or files, or cannot reach each other. */
export function checkMachines(machines: readonly Machine[]): void {
  const local = machines.filter(({ host }) => isLoopback(host))
  if (local.length > 0 && local.length < machines.length)
    throw new CommandError(`${local[0]!.address} is a loopback address: the others cannot reach it`)
  const owners = new Map<string, Machine>()
  for (const machine of machines)
    for (const socket of socketsOf(machine.address)) {
      const other = owners.get(socket)
      if (other !== undefined)
        throw new CommandError(
          `${other.address} (${other.group}) and ${machine.address} (${machine.group}) would use the same ports: name each machine once, use --groups, or add ports such as :10911 and :10931`
        )
      owners.set(socket, machine)
    }
  for (const { group, id, folder, host } of machines)
    if (machines.some(other => other.group === group && other.folder === folder && other.id !== id))
      throw new CommandError(
        `${group} would have two members on ${host}, which fail together: for a trial, add --inPlace`
      )
}
