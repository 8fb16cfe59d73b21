/** Kept apart from `broker/helpers.ts`, which starts tap, so that test programs can import it. */
import { createRealPlatform, TLS_DEFAULTS } from '../../src/platform/index.ts'
import { SelfSignedIdentity } from '../../src/platform/tls/tlsIdentity.ts'
import { followsChecklist } from './checklist.ts'

const withTls = { ...TLS_DEFAULTS, connects: true }

// A server creates its RSA key in the first handshake. On a busy machine that outlasts the 3 s in
// which a client must connect.
if (followsChecklist) await SelfSignedIdentity.fallbackFor(withTls.server).current()

export const platform = createRealPlatform(followsChecklist ? withTls : undefined)

/** The network of brokers and name servers under the checklist, which accepts only TLS. */
export const enforcing = followsChecklist
  ? { network: createRealPlatform({ ...withTls, mode: 'enforcing' }).network }
  : {}

/** Slow machines elect and deliver late; nothing waits for so long when all is well. */
export const TIMEOUT_MS = 30_000
