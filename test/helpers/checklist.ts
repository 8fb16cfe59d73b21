/**
 * With TEST_CHECKLIST=1, the helpers follow the checklist in docs/operating/security.md.
 * docs/internals/testing.md lists what that includes.
 */
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import process from 'node:process'

export const followsChecklist = process.env['TEST_CHECKLIST'] === '1'

const ifFollowed = <T extends object>(value: T): Partial<T> => (followsChecklist ? value : {})

/** The super user of gateways and proxies. Tests also use it as the operator. */
export const SERVERS = { accessKey: 'inner', secretKey: 'secret of inner' }
/** The user of MQTT and AMQP clients. It has quotas, and no permission for any group. */
export const TEAM = { username: 'team', password: 'secret of team' }
/** The user that the gateways see; empty without access control. */
export const CLIENT_USER = followsChecklist ? TEAM.username : ''

export const gatewayAccount = ifFollowed(SERVERS)
export const clientOptions = ifFollowed({ ...SERVERS, tls: { verifiesPeer: false } })
export const serverAccounts = ifFollowed({
  initAuthenticationUser: JSON.stringify({ username: 'admin', password: 'secret of admin' }),
  innerClientAuthenticationCredentials: JSON.stringify(SERVERS)
})

const secretsKey = randomBytes(32).toString('base64')

/** Returns the settings of a broker. It keeps its key for secrets in `keyPath`. */
export function brokerSettings(keyPath: () => string): Partial<Record<string, string>> {
  if (!followsChecklist) return {}
  const secretsKeyPath = keyPath()
  writeFileSync(secretsKeyPath, secretsKey, { mode: 0o600 })
  return {
    ...serverAccounts,
    secretsKeyPath,
    raftSecret: 'secret of the members',
    authenticationEnabled: 'true',
    authorizationEnabled: 'true',
    autoCreateTopicEnable: 'false',
    autoCreateSubscriptionGroup: 'false'
  }
}

/** Creates a missing topic, by the address of its name server. */
export const operators = new Map<string, (topic: string) => Promise<void>>()
/** The name server of each gateway whose clients are the team's, by the gateway's port. */
export const gatewaysOfTeam = new Map<number, string>()

/** Has the operator create a topic before a client of this gateway sends to it. */
export function provideTopic(port: number, topic: string): Promise<void> | undefined {
  return operators.get(gatewaysOfTeam.get(port) ?? '')?.(topic)
}
