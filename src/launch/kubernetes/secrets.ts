/**
 * Generates a release's passwords and certificates. Templates cannot: without access to the
 * cluster, as under Argo CD, they would generate new ones each time.
 */
import { issueCertificate, type KeyAndCertificate, makeAuthority } from '../../platform/index.ts'
import type { DesiredCertificate, Hook } from './hook.ts'

const PASSWORD_KEYS = ['admin-password', 'inner-password', 'raft-secret']
const PASSWORD_BYTES = 24
const ENCRYPTION_KEY_BYTES = 32
/** Age after which an upgrade renews a certificate, ms. It then lasts two years after each. */
const RENEWAL_MS = 30 * 86_400_000
const ISSUED = 'ledgermq/issued'
const HOSTS = 'ledgermq/hosts'

interface Secret {
  readonly metadata: { readonly annotations?: Readonly<Record<string, string>> }
  /** Values in base64. */
  readonly data?: Readonly<Record<string, string>>
}

/** Creates the missing Secrets, and renews certificates. Passwords and authorities stay. */
export async function ensureSecrets(hook: Hook): Promise<void> {
  await ensureCredentials(hook)
  for (const each of hook.plan.certificates) await ensureCertificate(hook, each)
}

async function ensureCredentials(hook: Hook): Promise<void> {
  const { context, api, plan } = hook
  const name = plan.credentials
  if (name === '' || (await api.find(`secrets/${name}`)) !== null) return
  const { random } = context.platform
  const texts = Object.fromEntries(
    PASSWORD_KEYS.map(key => [key, random.bytes(PASSWORD_BYTES).toString('hex')])
  )
  // A store that is encrypted stays so. A running group would lose its rollback to a revision
  // whose pods lack the key, so only a new one gets it.
  const sets = await Promise.all(plan.groups.map(group => api.find(`statefulsets/${group.name}`)))
  if (plan.protection.accounts && sets.every(set => set === null))
    texts['secrets.key'] = random.bytes(ENCRYPTION_KEY_BYTES).toString('base64')
  await put(hook, name, texts)
  context.note('The Secret %s has new passwords%n', name)
}

async function ensureCertificate(hook: Hook, desired: DesiredCertificate): Promise<void> {
  const { context, api } = hook
  const { secret: name, purpose } = desired
  const hosts = desired.hosts ?? []
  const nowMs = context.platform.clock.wallMs()
  const secret = await api.find<Secret>(`secrets/${name}`)
  const noted = secret?.metadata.annotations ?? {}
  if (noted[HOSTS] === hosts.join() && nowMs - Date.parse(noted[ISSUED] ?? '') < RENEWAL_MS) return
  const authority = secret === null ? await makeAuthority(purpose) : authorityOf(name, secret)
  const { key, cert } = await issueCertificate(authority, `LedgerMQ ${purpose}`, hosts)
  await put(
    hook,
    name,
    { 'tls.key': key, 'tls.crt': cert, 'ca.key': authority.key, 'ca.crt': authority.cert },
    { [ISSUED]: new Date(nowMs).toISOString(), [HOSTS]: hosts.join() }
  )
  context.note('The Secret %s has a new certificate%n', name)
}

/** @throws Error if the Secret lacks it: running servers and clients would not trust a new one. */
function authorityOf(name: string, { data = {} }: Secret): KeyAndCertificate {
  const { 'ca.key': key, 'ca.crt': cert } = data
  if (key === undefined || cert === undefined)
    throw new Error(
      `the Secret ${name} lacks ca.key or ca.crt, so its certificate cannot be renewed: restore them, or name it as an existingSecret`
    )
  return { key: atob(key), cert: atob(cert) }
}

function put(
  { api }: Hook,
  name: string,
  texts: Readonly<Record<string, string>>,
  annotations: Readonly<Record<string, string>> = {}
): Promise<void> {
  const data = Object.fromEntries(Object.entries(texts).map(([key, text]) => [key, btoa(text)]))
  const secret = { apiVersion: 'v1', kind: 'Secret', metadata: { name, annotations }, data }
  return api.apply(`secrets/${name}`, secret, 'ledgermq')
}
