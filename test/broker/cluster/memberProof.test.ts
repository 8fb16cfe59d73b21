// tier: fast
import t from 'tap'
import { memberKeyOf } from '../../../src/broker/index.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import {
  challengeOf,
  introductionRequest,
  membershipProof,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  request,
  signRequest
} from '../../../src/protocol/index.ts'
import { RemotingClient } from '../../../src/remoting/index.ts'
import { platform, TIMEOUT_MS, until } from '../helpers.ts'
import { Group } from '../threeMembers.ts'

const FORWARDED_REQUEST = 9_900
const ADMIN = { accessKey: 'admin', secretKey: 'twelve cats' }

function forwarded(command: RemotingCommand, more: Record<string, string> = {}): RemotingCommand {
  const fields = { __LMQ_CODE: String(command.code), __LMQ_ADDR: '10.1.1.1:5', __LMQ_HELD: '0' }
  const extFields = { ...command.extFields, ...fields, ...more }
  return { ...command, code: FORWARDED_REQUEST, extFields }
}

t.test('the key of the members proves membership, once and to one broker', async t => {
  const group = await Group.start(t, {
    authenticationEnabled: 'true',
    authorizationEnabled: 'true',
    initAuthenticationUser: '{"username":"admin","password":"twelve cats"}'
  })
  const { leader, followers } = await group.settled()
  await until(() => leader.auth.user('admin') !== undefined && memberKeyOf(leader.secrets) !== '')
  const key = memberKeyOf(leader.secrets)
  const client = new RemotingClient({ ...platform, logger: silentLogger })
  t.teardown(() => client.close())
  const newTopic = (topic: string): RemotingCommand =>
    request(RequestCode.UPDATE_AND_CREATE_TOPIC, {
      topic,
      defaultTopic: 'TBW102',
      readQueueNums: '1',
      writeQueueNums: '1',
      perm: '6',
      topicFilterType: 'SINGLE_TAG',
      topicSysFlag: '0',
      order: 'false'
    })
  const signed = (command: RemotingCommand): RemotingCommand => {
    signRequest(command, ADMIN)
    return command
  }

  t.test('a follower forwards what its clients signed', async t => {
    const response = await client.invoke(
      followers[0]!.address,
      signed(newTopic('Signed')),
      TIMEOUT_MS
    )
    t.equal(response.code, ResponseCode.SUCCESS, response.remark ?? '')
    t.ok(leader.topics.find('Signed'))
  })

  t.test('knowing the key does not grant an account', async t => {
    const link = client.open(leader.address)
    const number = challengeOf(await link.invoke(request(RequestCode.CHALLENGE), TIMEOUT_MS))
    const proof = membershipProof(key, leader.address, number, null)
    t.equal(
      (await link.invoke(introductionRequest(proof, null), TIMEOUT_MS)).code,
      ResponseCode.SUCCESS
    )
    const unsigned = await link.invoke(forwarded(newTopic('Unsigned')), TIMEOUT_MS)
    t.equal(unsigned.code, ResponseCode.NO_PERMISSION)
    t.equal(leader.topics.find('Unsigned'), undefined)
    const response = await link.invoke(forwarded(signed(newTopic('AsMember'))), TIMEOUT_MS)
    t.equal(response.code, ResponseCode.SUCCESS, 'a member that forwards for an admin')
  })

  t.test('a proof that somebody has read is of no use', async t => {
    const first = client.open(leader.address)
    const number = challengeOf(await first.invoke(request(RequestCode.CHALLENGE), TIMEOUT_MS))
    const proof = membershipProof(key, leader.address, number, null)
    await first.invoke(introductionRequest(proof, null), TIMEOUT_MS)
    const second = client.open(leader.address)
    t.equal(
      (await second.invoke(introductionRequest(proof, null), TIMEOUT_MS)).code,
      ResponseCode.NO_PERMISSION
    )
    await second.invoke(request(RequestCode.CHALLENGE), TIMEOUT_MS)
    t.equal(
      (await second.invoke(introductionRequest(proof, null), TIMEOUT_MS)).code,
      ResponseCode.NO_PERMISSION
    )
    const response = await second.invoke(forwarded(signed(newTopic('Again'))), TIMEOUT_MS)
    t.equal(response.code, ResponseCode.NO_PERMISSION)
  })
})
