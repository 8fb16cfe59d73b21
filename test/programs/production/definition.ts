/**
 * The cluster that we recommend. Its files come from `mqadmin init`, and its limits from the chart,
 * so that the suites cannot drift from them.
 */
import { readFileSync } from 'node:fs'
import process from 'node:process'
import { parse } from 'yaml'
import type { Layout } from '../../../src/admin/init/layout.ts'
import { parsePropertiesFile } from '../../../src/protocol/index.ts'

export const CLUSTER = 'DefaultCluster'
export const [FIRST_GROUP, SECOND_GROUP, THIRD_GROUP] = ['broker-a', 'broker-b', 'broker-c']
/** The operator's home directory, with the context; empty unless the run uses this cluster. */
export const HOME = process.env['LEDGERMQ_PRODUCTION_HOME'] ?? ''
/** The directory that `mqadmin init` has written, and the name of its context. */
export const NAME = 'prod'
/** The most members and machines of a run. */
const [MEMBERS, MACHINES] = [9, 11]

const layout =
  HOME === '' ? null : (JSON.parse(readFileSync(`${HOME}/${NAME}/cluster.json`, 'utf8')) as Layout)
export const OPERATOR = {
  accessKey: 'admin',
  secretKey: layout?.passwords.admin ?? 'password-of-admin'
}
/** The super user of brokers, proxies and gateways. */
export const INNER = {
  accessKey: 'inner',
  secretKey: layout?.passwords.inner ?? 'password-of-inner'
}
export const CLIENTS_CA = `${HOME}/${NAME}/clients-ca.pem`

/**
 * Returns the command that writes the cluster, for servers whose addresses begin with `network`. It
 * has a single group, because a run names its members n0 to n8 across groups, and divides them itself.
 */
export function initCommand(network: string): string {
  const machines = Array.from({ length: MACHINES }, (_, n) => `${network}.${11 + n}`)
  const aliases = ['127.0.0.1', `${network}.1`, ...machines]
  return `mqadmin init -d ${NAME} --inPlace -m ${machines.slice(0, MEMBERS)} --aliases ${aliases}`
}

/** Returns the settings in a file of a member's machine; none unless the run uses this cluster. */
export function settingsOf(id: string, file: string): Record<string, string> {
  if (layout === null) return {}
  const path = `${HOME}/${NAME}/${layout.groups[FIRST_GROUP]![id]}/conf/${file}`
  return Object.fromEntries(parsePropertiesFile(readFileSync(path, 'utf8')).entries)
}

/** Returns tls.conf as Java's options, without its mode: RocketMQ and older versions do not read it. */
export function serverTlsOptions(): string[] {
  const implied = { 'tls.test.mode.enable': false, 'tls.client.authServer': true }
  const settings = { ...implied, ...settingsOf('n0', 'tls.conf') }
  return Object.entries(settings).map(([key, value]) => `-D${key}=${value}`)
}

/** A kind of server, by its key in the chart's values. */
export type Role = 'brokers' | 'nameServers' | 'proxies' | 'mqtt' | 'amqp'

/** Returns the chart's memory limit, bytes. Throws unless its unit is Mi or Gi. */
export function memoryLimitOf(role: Role): number {
  const values = parse(readFileSync('deploy/kubernetes/ledgermq/values.yaml', 'utf8'))
  const [, count, unit] = /^(\d+)([MG])i$/.exec(values[role].resources.limits.memory)!
  return Number(count) * 2 ** (unit === 'G' ? 30 : 20)
}
