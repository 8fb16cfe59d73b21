/** Finds the clients that would lose or gain access by moving between RocketMQ and this member. */
import type { X509Certificate } from 'node:crypto'
import type { MigrationContext } from '../../broker/index.ts'
import {
  checkTls,
  type Platform,
  readCertificates,
  reasonOf,
  TLS_DEFAULTS
} from '../../platform/index.ts'
import { compareText } from '../../protocol/index.ts'
import { probeOwnTls, probeTls, type TlsProfile } from '../../remoting/index.ts'
import { hasPlainAcl, type PlainAccount, readPlainAcl } from '../live/accounts.ts'
import type { RemoteBroker } from '../live/remoteBroker.ts'
import type { Findings } from '../verify/findings.ts'
import { certificateText } from './tlsTexts.ts'

/** The keys of an account in `plain_acl.yml` that grant access. */
const GRANTS = [
  'whiteRemoteAddress',
  'defaultTopicPerm',
  'defaultGroupPerm',
  'topicPerms',
  'groupPerms'
] as const

type Side = TlsProfile & { readonly name: string }

/** Records the differences that prevent a cutover. Rejects if the master cannot be probed. */
export async function compareAccess(
  broker: MigrationContext,
  master: RemoteBroker,
  findings: Findings
): Promise<void> {
  const { platform, config } = broker
  const differ = (text: string): void => findings.differ('access', 'TLS', text)
  // The group first registers when it has replaced the master.
  const { nameServers } = config.settings
  const [source, attempts] = await Promise.all([
    sourceSide(platform, master),
    Promise.all(nameServers.map(address => probeOwnTls(platform, address).catch(() => null)))
  ])
  for (const address of nameServers.filter((_, at) => attempts[at]?.isServed === false))
    differ(`the name server ${address} needs another tls.enable or tls.client.* in the new group`)
  try {
    const own = await ownSide(platform)
    for (const text of await lockouts(platform, source, own)) differ(text)
    if (source.mode === 'enforcing' && own.mode !== 'enforcing')
      differ('only RocketMQ rejects plaintext: set tls.server.mode=enforcing')
    const verifiesClients = own.requiresClientCertificate && platform.tls?.server.verifiesPeer
    if (source.requiresClientCertificate && !verifiesClients)
      differ(
        'RocketMQ requires client certificates: set tls.server.need.client.auth=require and tls.server.authClient=true'
      )
  } catch (error) {
    differ(`the new group cannot use its files: ${reasonOf(error)}`)
  }
  for (const text of await grantDifferences(broker, master))
    findings.differ('access', 'plain_acl.yml', text)
}

/** Resolves to the differences that prevent a rollback. Rejects if a side cannot be read. */
export async function accessDifferencesOfRollback(
  broker: MigrationContext,
  master: RemoteBroker
): Promise<string[]> {
  const { platform } = broker
  return [
    ...(await lockouts(platform, await ownSide(platform), await sourceSide(platform, master))),
    ...(await grantDifferences(broker, master))
  ]
}

async function sourceSide(platform: Platform, { address }: RemoteBroker): Promise<Side> {
  return { ...(await probeTls(platform, address)), name: 'RocketMQ' }
}

/** Reads the settings, because a process may reach its own port without TLS (`OwnPorts`). */
async function ownSide({ tls = TLS_DEFAULTS, disk }: Platform): Promise<Side> {
  const hasFiles = !tls.testMode && tls.mode !== 'disabled'
  if (hasFiles) await checkTls(tls)
  return {
    name: 'the new group',
    mode: tls.mode,
    requiresClientCertificate: hasFiles && tls.clientCertificate === 'require',
    chain: hasFiles ? await readCertificates(disk, tls.server.certPath!) : []
  }
}

/** Returns the reasons why clients that `from` serves may fail to connect to `to`. */
async function lockouts({ tls, disk, clock }: Platform, from: Side, to: Side): Promise<string[]> {
  const texts: string[] = []
  if (from.mode !== 'enforcing' && to.mode === 'enforcing')
    texts.push(`only ${to.name} rejects clients without TLS (tls.server.mode)`)
  if (from.mode === 'enforcing' && to.mode === 'disabled')
    texts.push(`${to.name} has TLS disabled (tls.server.mode)`)
  if (from.mode !== 'disabled' && !from.requiresClientCertificate && to.requiresClientCertificate)
    texts.push(`only ${to.name} requires client certificates (tls.server.need.client.auth)`)
  const [[trusted, ...issuers], [next]] = [from.chain, to.chain]
  if (trusted === undefined) return texts
  const verifying = `clients that verify the ${certificateText(trusted)} would reject ${to.name}`
  if (next === undefined)
    return [...texts, `${verifying}: give it that certificate, with tls.test.mode.enable=false`]
  const isPresented = ({ raw }: X509Certificate): boolean =>
    to.chain.some(each => each.raw.equals(raw))
  if (issuers.some(each => each.subject !== each.issuer && !isPresented(each)))
    texts.push(`${verifying}, whose tls.server.certPath lacks the intermediate certificates`)
  if (next.raw.equals(trusted.raw)) return texts
  const path = tls?.client.trustCertPath
  const known = [...from.chain, ...to.chain, ...(path ? await readCertificates(disk, path) : [])]
  const hasSignedBoth = ({ subject, publicKey }: X509Certificate): boolean =>
    [trusted, next].every(each => each.issuer === subject && each.verify(publicKey))
  if (!known.some(hasSignedBoth))
    texts.push(
      `${verifying}, which has the ${certificateText(next)}: no authority in tls.client.trustCertPath has signed both`
    )
  else if (Date.parse(next.validTo) < clock.wallMs())
    texts.push(`${verifying}, whose certificate has expired`)
  return texts
}

/** Compares the whitelists, and the permissions of the accounts that both sides have. */
async function grantDifferences(
  { access }: MigrationContext,
  master: RemoteBroker
): Promise<string[]> {
  if (access === null || !hasPlainAcl(await master.settings())) return []
  const acl = await readPlainAcl(master)
  if (acl === null) return []
  const texts: string[] = []
  const compare = (name: string, ...values: [source: unknown, own: unknown]): void => {
    const [source, own] = values.map(grantText)
    if (source !== own) texts.push(`${name} is [${source}] in RocketMQ, [${own}] in the new group`)
  }
  compare('globalWhiteRemoteAddresses', acl.globalWhiteRemoteAddresses, access.allWhiteTexts())
  for (const account of acl.accounts) {
    const own = JSON.parse(access.accountText(account.accessKey) ?? 'null') as PlainAccount | null
    if (own === null) continue
    for (const key of GRANTS) compare(`${key} of ${account.accessKey}`, account[key], own[key])
  }
  return texts
}

/** Formats a value or list, regardless of its order and of how it spells the default. */
function grantText(value: unknown): string {
  const entries = [value ?? []].flat().map(entry => String(entry).replaceAll(' ', ''))
  return [...new Set(entries.filter(entry => !/^(|~|null|DENY)$/.test(entry)))]
    .sort(compareText)
    .join(' ')
}
