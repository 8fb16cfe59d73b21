/** Derives the configuration files of a new group from the settings of a RocketMQ broker. */
import { join } from 'node:path'
import { configKeys, keySpec } from '../../broker/index.ts'
import { type Disk, readText } from '../../platform/index.ts'
import {
  type Credentials,
  inFile,
  isInheritedKey,
  readSettings,
  writePropertiesFile
} from '../../protocol/index.ts'
import type { PlainAcl } from '../live/accounts.ts'

/** The Raft port is this far above `listenPort`, as 40911 is above 10911. */
export const RAFT_PORT_OFFSET = 30_000
export const ACL_FILE = 'conf/plain_acl.yml'
const HEAD = '# Written by mqadmin migrate check'
/** RocketMQ also reports the defaults that nobody has chosen. These would override better ones. */
const REPLACED_DEFAULTS = ['cleanFileForciblyEnable=true', 'maxTransferCountOnMessageInDisk=8']

/** A member of the new group. */
export interface NewMember {
  readonly id: string
  readonly host: string
  readonly port: number
}

export interface GroupPlan {
  /** Settings of the RocketMQ broker that accepts writes. */
  readonly settings: ReadonlyMap<string, string>
  /** Value of rocketmqMaster. */
  readonly masters: readonly string[]
  readonly members: readonly NewMember[]
  /** Absolute path of the files on the members' machines. */
  readonly directory: string
  /** Parent of the members' stores. */
  readonly storeDirectory: string
  /** The account with which the members read RocketMQ; null if it needs none. */
  readonly credentials: Credentials | null
  /** MiB per second; 0 for no limit. */
  readonly rateLimit: number
  readonly raftSecret: string
}

/** Returns the settings that have an effect here, and a value other than our default. */
export function inheritedSettings(settings: ReadonlyMap<string, string>): [string, string][] {
  return [...settings].flatMap(([key, raw]): [string, string][] => {
    const spec = keySpec(key)
    const value = raw.trim()
    if (REPLACED_DEFAULTS.includes(`${key}=${value}`)) return []
    const hasEffect = spec !== undefined && spec.effect !== 'none' && spec.effect !== 'missing'
    const isInherited = hasEffect && isInheritedKey(key)
    return isInherited && value !== '' && value !== String(spec.default) ? [[key, value]] : []
  })
}

/** Returns the entries of a member's file. */
export function memberSettings(plan: GroupPlan, member: NewMember): [string, string][] {
  const { settings, members, credentials } = plan
  const peers = members.map(({ id, host, port }) => `${id}-${host}:${port + RAFT_PORT_OFFSET}`)
  const own: Record<string, string | number | null> = {
    brokerClusterName: settings.get('brokerClusterName') ?? '',
    brokerName: settings.get('brokerName') ?? '',
    brokerIP1: member.host,
    listenPort: member.port,
    storePathRootDir: join(plan.storeDirectory, member.id),
    enableDLegerCommitLog: 'true',
    dLegerGroup: settings.get('brokerName') ?? '',
    dLegerPeers: peers.join(';'),
    dLegerSelfId: member.id,
    raftSecret: plan.raftSecret,
    // The default home contains the sample accounts.
    rocketmqHome: plan.directory,
    rocketmqMaster: plan.masters.join(';'),
    rocketmqCopyRate: plan.rateLimit,
    innerClientAuthenticationCredentials: credentials && JSON.stringify(credentials)
  }
  return [
    ...Object.entries(own).flatMap(([key, value]): [string, string][] =>
      value === null ? [] : [[key, String(value)]]
    ),
    ...inheritedSettings(settings)
      .filter(([key]) => !(key in own))
      .sort(([a], [b]) => (a < b ? -1 : 1))
  ]
}

export function memberFile(plan: GroupPlan, member: NewMember): string {
  const head = `${HEAD} from the settings of ${plan.masters.join(', ')}\n`
  return head + writePropertiesFile(memberSettings(plan, member))
}

/**
 * Returns why the members' files that the directory already has do not fit the plan; null if they
 * do. A check keeps them, because the operator may have edited them.
 */
export async function directoryProblem(disk: Disk, plan: GroupPlan): Promise<string | null> {
  const { directory, members, settings } = plan
  for (const { name } of members.length === 0 ? [] : await disk.list(directory)) {
    if (!/^broker(-n\d+)?\.conf$/.test(name)) continue
    const path = join(directory, name)
    const text = await readText(disk, path)
    // An installation has a sample of this name. With systemd, a member's file replaces it.
    if (name === 'broker.conf' && !text.includes(HEAD)) continue
    const entries = inFile(path, () => readSettings(text, configKeys))
    const groupOf = (from: ReadonlyMap<string, string>): string =>
      `${from.get('brokerName')?.trim()} in ${from.get('brokerClusterName')?.trim()}`
    if (groupOf(entries) !== groupOf(settings))
      return `${path} belongs to ${groupOf(entries)}: give each group its own -o and -s`
    const address = `${entries.get('brokerIP1')}:${entries.get('listenPort')}`
    const isListed = members.some(({ host, port }) => `${host}:${port}` === address)
    if (!isListed || entries.get('dLegerPeers')?.split(';').length !== members.length)
      return `${path} is for other members than -m lists: delete the members' files first`
  }
  return null
}

/** Formats accounts as `plain_acl.yml`. JSON values are valid YAML. */
export function aclFile({ globalWhiteRemoteAddresses, accounts }: PlainAcl): string {
  const lines = accounts.flatMap(({ accessKey, ...others }) => [
    `  - accessKey: ${JSON.stringify(accessKey)}`,
    ...Object.entries(others).map(([key, value]) => `    ${key}: ${JSON.stringify(value)}`)
  ])
  return `globalWhiteRemoteAddresses: ${JSON.stringify(globalWhiteRemoteAddresses)}\naccounts:\n${lines.join('\n')}\n`
}
