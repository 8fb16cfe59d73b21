/** The users and policies of RocketMQ 5.3 and later. */
import assert from 'node:assert/strict'
import { type Credentials, RequestCode, ResponseCode } from '../../../src/protocol/index.ts'
import { MasterClient } from './masterClient.ts'
import { ADMIN, APPLICATION, CLIENT_HOST } from './source.ts'

const json = (value: object): Buffer => Buffer.from(JSON.stringify(value))

/** Creates a user who may send and consume from the clients' machine, except in the topic Secret. */
export async function createUser(
  masterClient: MasterClient,
  { accessKey, secretKey }: Credentials
): Promise<void> {
  const user = { username: accessKey, password: secretKey, userType: 'Normal' }
  await masterClient.call(RequestCode.AUTH_CREATE_USER, { username: accessKey }, json(user))
  const sourceIps = [CLIENT_HOST]
  const entries = [
    { resource: 'Topic:*', actions: ['Pub', 'Sub', 'Get'], sourceIps, decision: 'Allow' },
    { resource: 'Group:*', actions: ['Sub', 'Get'], sourceIps, decision: 'Allow' },
    { resource: 'Topic:Secret', actions: ['Pub', 'Sub', 'Get'], decision: 'Deny' }
  ]
  const subject = `User:${accessKey}`
  await masterClient.call(
    RequestCode.AUTH_CREATE_ACL,
    { subject },
    json({ subject, policies: [{ entries }] })
  )
}

/** Creates the application's user on a broker. Each one keeps its own users. */
export async function createApplication(address: string): Promise<true> {
  const masterClient = new MasterClient()
  masterClient.address = address
  await createUser(masterClient, APPLICATION).finally(() => masterClient.client.close())
  return true
}

/** Rejects unless the master treats an account as one from `createUser`. */
export async function assertUser(masterClient: MasterClient, account: Credentials): Promise<void> {
  const codeOf = async (topic: string, credentials: Credentials): Promise<number> =>
    (await masterClient.attempt(RequestCode.GET_TOPIC_STATS_INFO, { topic }, null, credentials))
      .code
  const codes = [
    await codeOf('Traffic', account),
    await codeOf('Secret', account),
    await codeOf('Traffic', { ...account, secretKey: ADMIN.secretKey })
  ]
  const { SUCCESS, NO_PERMISSION } = ResponseCode
  assert.deepEqual(codes, [SUCCESS, NO_PERMISSION, NO_PERMISSION], account.accessKey)
}
