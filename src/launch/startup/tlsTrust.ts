/**
 * Stops a server whose connections to its own cluster would all fail verification. Otherwise it
 * would run without name servers, and a rolling restart would go on to the next one.
 */
import {
  certificateLacksName,
  checkTls,
  TLS_DEFAULTS,
  type TlsSettings
} from '../../platform/index.ts'

const OPT_OUT = 'To accept any certificate, set tls.client.authServer=false'
const GUIDE = '(docs/operating/security.md#verification-of-servers)'

/** @throws Error if the server connects with TLS, and no setting says whom it trusts. */
export function assertTrustIsChosen({
  connects,
  client,
  verifiesByDefault
}: TlsSettings = TLS_DEFAULTS): void {
  if (connects && verifiesByDefault === true && client.trustCertPath === null)
    throw new Error(
      `This server connects to the others with TLS: set tls.client.trustCertPath to the file of their authority, or tls.client.authServer=true if that is a public one. ${OPT_OUT} ${GUIDE}`
    )
}

/** Rejects if other servers with these settings would reject the broker that advertises `host`. */
export async function assertBrokerIsVerifiable(tls: TlsSettings, host: string): Promise<void> {
  if (!tls.connects || !tls.client.verifiesPeer || tls.mode === 'disabled') return
  if (tls.testMode)
    throw new Error(
      `Brokers verify each other, but this one has a generated certificate: set tls.test.mode.enable=false, tls.server.keyPath and tls.server.certPath. ${OPT_OUT} ${GUIDE}`
    )
  assertTrustIsChosen(tls)
  // Unusable files are reported when they are first needed, and can be repaired while it runs.
  const files = await Promise.all([checkTls(tls), checkTls(tls, 'client')]).catch(() => null)
  if (files && (await certificateLacksName(String(files[0].cert), files[1].ca?.toString(), host)))
    throw new Error(
      `${tls.server.certPath} does not name ${host}, which is required under a public authority: set brokerIP1 to a name that it has, or tls.client.trustCertPath to the file of a private authority. ${OPT_OUT} ${GUIDE}`
    )
}
