import type { Invocation } from './command.ts'
import { lacksAccount } from './credentials.ts'
import type { Diagnosis, Need } from './diagnosis.ts'

/**
 * Returns the next steps after a command's failure. Those for the command itself change a context.
 */
export function remediesFor(
  { needs, text }: Diagnosis,
  { nameServers, credentials, context }: Invocation
): string[] {
  const { name = 'NAME', isNamed = false } = context ?? {}
  const isFile = name.includes('/')
  const own = isFile ? `NAME --from ${name}` : name
  const change = (options: string): string => {
    const line = `mqadmin context ${own}${context ? '' : ` -n '${nameServers}'`} ${options}`
    // The environment and -n may take precedence over a context that the command does not name.
    return isNamed && !isFile ? line : `${line}, then add --context ${isFile ? 'NAME' : name}`
  }
  const sample = credentials.accessKey === undefined ? '' : ' except the sample in conf/tools.yml'
  const account = lacksAccount(credentials)
    ? `this command has no account${sample}, so give it one`
    : `the account ${credentials.accessKey} is unknown or disabled there, or its secret key is wrong, so correct it`
  const [, user = 'USER', resource = 'RESOURCE'] =
    /User:(\S+) has no permission to access (\S+)/.exec(text) ?? []
  const remedies: Record<Need, string> = {
    server: 'start the server, or check its address and the network',
    tls: `connect with TLS, and accept its generated certificate: ${change('--verifyServers false')}`,
    authority: `trust the authority of its certificate: ${change('--caFile FILE')}`,
    plaintext: `give the server a certificate and another tls.server.mode, or connect without TLS: ${change('--tls false')}`,
    clientCertificate: `present a certificate that it trusts: ${change('--certFile FILE --keyFile FILE')}`,
    serverCertificate: `restart the server with tls.test.mode.enable=false, tls.server.keyPath and tls.server.certPath, or accept any certificate: ${change('--verifyServers false')}`,
    serverName: `use a name that the certificate has, which for a broker is its brokerIP1, or trust a private authority: ${change('--caFile FILE')}`,
    renewal:
      "check this machine's clock, then replace the server's file tls.server.certPath, which needs no restart, or its authority",
    account: `${account}: ${change('-a USER -s -')}`,
    permission: text.includes('AclException')
      ? `use an admin's account, or grant the permission in the brokers' plain_acl.yml`
      : `use a super user's account, or let one grant the permission: mqadmin createAcl -c CLUSTER -s User:${user} -r '${resource}' -a ACTIONS -d Allow`
  }
  return needs.map(need => remedies[need])
}
