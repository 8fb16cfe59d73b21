/** Tells all processes of a run whether it uses the production cluster, and where its files are. */
import { execFile } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import process from 'node:process'
import { promisify } from 'node:util'
import { USER } from '../../../bench/harness/security.ts'
import { readTlsSettings } from '../../../src/launch/startup/tlsSettings.ts'
import { createRealPlatform } from '../../../src/platform/index.ts'
import { runInside } from '../chaos/isolation.ts'
import { PREFIX } from '../chaos/links.ts'
import {
  certificateCommands,
  OPERATOR,
  operatorProfile,
  tlsFile,
  tlsVariable
} from './definition.ts'
import { createCgroup, removeCgroup } from './memory.ts'

/** The operator's home directory. Its certificates' folder is also the servers' /etc/ledgermq. */
const HOME = process.env['LEDGERMQ_PRODUCTION_HOME'] ?? ''
export const IS_PRODUCTION = HOME !== ''
/** The parent of the servers' memory cgroups; null if none could be created. */
export const CGROUP = process.env['LEDGERMQ_PRODUCTION_CGROUP'] || null
export const PLAIN_HELP = 'use one group without TLS, accounts, a backlog or memory limits'
/** The most members and machines of a run. */
const [MEMBERS, MACHINES] = [9, 11]

/** The account of all loads. */
export const APPLICATION = USER
/** Variables of brokers, name servers, proxies and gateways. */
export const SERVER_ENV: Readonly<Record<string, string>> = IS_PRODUCTION
  ? { JAVA_OPT_EXT: javaOptionsIn(tlsVariable()).join(' ') }
  : {}
/** Options with which a Java client uses TLS, and verifies the servers. */
export const JAVA_TLS = IS_PRODUCTION ? javaOptionsIn(operatorProfile()) : []
export const CLIENTS_CA = localized('/etc/ledgermq/clients-ca.pem')
export const platform = createRealPlatform(readTlsSettings({ JAVA_OPT_EXT: JAVA_TLS.join(' ') }))
/** Options of the operator's clients, and of those that work with the load's topics and groups. */
export const asOperator = { platform, ...(IS_PRODUCTION ? OPERATOR : {}) }
export const asApplication = { platform, ...(IS_PRODUCTION ? APPLICATION : {}) }

/** Replaces the paths of the guide with those of this run. */
export function localized(text: string, home = HOME): string {
  return text.replaceAll('/etc/ledgermq', '$HOME/mq-certificates').replaceAll('$HOME', home)
}

/** Runs shell lines in the operator's home directory. Rejects if one fails. */
export async function runAsOperator(script: string, home = HOME): Promise<void> {
  const env = { HOME: home, PATH: `${resolve('bin')}:${process.env['PATH']}` }
  await promisify(execFile)('bash', ['-e', '-c', script], { cwd: home, env })
}

/**
 * Like `runInside`, but for the production cluster unless `plain` is set. `network` is the prefix
 * of the servers' addresses.
 */
export async function runOnCluster(
  { plain, network = PREFIX }: { plain?: boolean | undefined; network?: string },
  args?: readonly string[]
): Promise<number> {
  if (plain) return runInside(args)
  const home = await mkdtemp(join(tmpdir(), 'ledgermq-production-'))
  let cgroup: string | null = null
  try {
    const ids = Array.from({ length: MEMBERS }, (_, n) => `n${n}`)
    const machines = Array.from({ length: MACHINES }, (_, n) => `${network}.${11 + n}`)
    await runAsOperator(certificateCommands(ids, ['127.0.0.1', `${network}.1`, ...machines]), home)
    await writeFile(localized('/etc/ledgermq/tls.properties', home), localized(tlsFile(), home))
    cgroup = createCgroup()
    const env = { LEDGERMQ_PRODUCTION_HOME: home, LEDGERMQ_PRODUCTION_CGROUP: cgroup ?? '' }
    return await runInside(args, env)
  } finally {
    if (cgroup !== null) await removeCgroup(cgroup)
    await rm(home, { recursive: true })
  }
}

function javaOptionsIn(lines: string): string[] {
  return localized(lines).match(/-D[^\s"]+/g)!
}
