import net from 'node:net'
import tls from 'node:tls'
import type { Admin } from '../../src/client/index.ts'
import { type RemotingCommand, signRequest } from '../../src/protocol/index.ts'

/** `accounts`: users, policies and signatures. `tls`: these, and TLS for clients and members. */
export type Security = 'open' | 'accounts' | 'tls'

/** The operator of a cluster with accounts. */
export const OPERATOR = { accessKey: 'operator', secretKey: 'operator-secret-key' }
/** The user of all loads. Its policies name topics and groups by their beginnings. */
export const USER = { accessKey: 'bench-user', secretKey: 'bench-user-secret-key' }

/** A second user, for loads that compete with the first. */
export const NEIGHBOUR = { accessKey: 'neighbour', secretKey: 'neighbour-secret-key' }

/** The ends of the systems' names. */
export const SECURITY_NAMES = { open: '', accounts: ', accounts', tls: ', accounts and TLS' }
/** A broker's settings for users and policies. */
export const ACCOUNTS = [
  'authenticationEnabled=true',
  'authorizationEnabled=true',
  `initAuthenticationUser=${JSON.stringify({ username: OPERATOR.accessKey, password: OPERATOR.secretKey })}`
]

/** Creates `USER` and its policies at a leader. */
export async function createUser(admin: Admin, address: string): Promise<void> {
  const entries = ['Topic:Bench*', 'Group:bench*'].map(resource => ({
    resource,
    actions: ['Pub', 'Sub'],
    sourceIps: [],
    decision: 'Allow'
  }))
  await admin.auth.createUser(address, {
    username: USER.accessKey,
    password: USER.secretKey,
    userType: 'Normal'
  })
  await admin.auth.createAcl(address, `User:${USER.accessKey}`, {
    policies: [{ policyType: 'Custom', entries }]
  })
}

/** Signs a request of a load program if the cluster asks for it. */
export function signFor(security: string, command: RemotingCommand, user = USER): void {
  if (security !== 'open') signRequest(command, user)
}

/** Connects a load program. Brokers make their own certificates, which nobody can verify. */
export function connectFor(security: string, options: net.TcpNetConnectOpts): net.Socket {
  if (security !== 'tls') return net.connect(options)
  return tls.connect({ ...options, rejectUnauthorized: false }).setNoDelay(true)
}
