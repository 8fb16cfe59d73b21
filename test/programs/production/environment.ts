/** Tells all processes of a run whether it uses the production cluster, and where its files are. */
import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import process from 'node:process'
import { promisify } from 'node:util'
import { USER } from '../../../bench/harness/security.ts'
import { readTlsSettings } from '../../../src/launch/startup/tlsSettings.ts'
import { createRealPlatform } from '../../../src/platform/index.ts'
import { runInside } from '../chaos/isolation.ts'
import { PREFIX } from '../chaos/links.ts'
import { CLIENTS_CA, HOME, initCommand, OPERATOR, serverTlsOptions } from './definition.ts'
import { createCgroup, removeCgroup } from './memory.ts'

export { CLIENTS_CA }
export const IS_PRODUCTION = HOME !== ''
/** The parent of the servers' memory cgroups; null if none could be created. */
export const CGROUP = process.env['LEDGERMQ_PRODUCTION_CGROUP'] || null
export const PLAIN_HELP = 'use one group without TLS, accounts, a backlog or memory limits'

/** The account of all loads. */
export const APPLICATION = USER
/** Variables of brokers, name servers, proxies and gateways. */
export const SERVER_ENV: Readonly<Record<string, string>> = IS_PRODUCTION
  ? { JAVA_OPT_EXT: ['-Dtls.server.mode=enforcing', ...serverTlsOptions()].join(' ') }
  : {}
/** Options with which a Java client uses TLS, and verifies the servers. */
export const JAVA_TLS = IS_PRODUCTION
  ? ['-Dtls.enable=true', ...serverTlsOptions().filter(option => !option.includes('.server.'))]
  : []
export const platform = createRealPlatform(readTlsSettings({ JAVA_OPT_EXT: JAVA_TLS.join(' ') }))
/** Options of the operator's clients, and of those that work with the load's topics and groups. */
export const asOperator = { platform, ...(IS_PRODUCTION ? OPERATOR : {}) }
export const asApplication = { platform, ...(IS_PRODUCTION ? APPLICATION : {}) }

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
    await runAsOperator(initCommand(network), home)
    cgroup = createCgroup()
    const env = { LEDGERMQ_PRODUCTION_HOME: home, LEDGERMQ_PRODUCTION_CGROUP: cgroup ?? '' }
    return await runInside(args, env)
  } finally {
    if (cgroup !== null) await removeCgroup(cgroup)
    await rm(home, { recursive: true })
  }
}
