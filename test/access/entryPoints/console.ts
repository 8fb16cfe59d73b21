/** The web console as a way in. */

import { ACTIONS } from '../../../src/dashboard/pages.ts'
import {
  decodeStoredMessages,
  dlqTopic,
  offsetIdOf,
  RequestCode
} from '../../../src/protocol/index.ts'
import { CLUSTER } from '../../../src/store/index.ts'
import { UserClient } from '../../broker/features/access/accounts/teams.ts'
import { eventually } from '../../broker/helpers.ts'
import { type Console, openConsole } from '../../dashboard/console.ts'
import { because } from './actions.ts'
import { expect, type Fixture, SERVER, type Way, type WayClient } from './way.ts'

interface Viewer extends WayClient {
  readonly console: Console
  get(path: string): Promise<unknown>
  /** Runs an action, and retries it while the console's cached state forbids it. */
  act(action: string, fields: object): Promise<unknown>
  /** Runs an action that need not succeed. */
  post(action: string, fields: object): Promise<Response>
}

type Cause = (fixture: Fixture<Viewer>) => Promise<unknown>
type Fields = object | ((fixture: Fixture<Viewer>) => object | Promise<object>)

/** The console's actions that cells run. */
export const RUN = new Set(['sendMessage'])

/** Actions that no cell runs, because they send the requests of others, or none. */
export const NOT_RUN = [
  ...['changeGroup', 'retryKey', 'skipKey', 'skipMessage', 'correctMessage', 'removeMember'],
  ...['setSchema', 'deleteSchema', 'addNameServers', 'removeNameServers', 'preferNameServers'],
  ...['switchTls', 'pauseGroup', 'resumeGroup', 'setRetention', 'retireServer']
]

/** Runs an action on the user's own topic and group, or on the user `shop`. */
function runs(action: string, more: Fields = {}, how: 'act' | 'post' = 'act'): Cause {
  RUN.add(action)
  return async fixture => {
    const fields = typeof more === 'function' ? await more(fixture) : more
    const { user } = fixture
    const { shape } = ACTIONS.find(({ name }) => name === action)!.fields
    const all = Object.entries({ place: 'C', topic: user, group: user, ...fields })
    await (await fixture.open())[how](
      action,
      Object.fromEntries(all.filter(([key]) => key in shape))
    )
  }
}

const inTurn =
  (...causes: Cause[]): Cause =>
  async fixture => {
    for (const cause of causes) await cause(fixture)
  }

const operatorOf = ({ t, cluster, user }: Fixture<Viewer>) =>
  new UserClient(t, cluster.leader().address, 'operator', `consumer of ${user}`)

async function delayed(fixture: Fixture<Viewer>): Promise<object> {
  const properties = { UNIQ_KEY: 'LATER', TIMER_DELAY_SEC: '3600' }
  const operator = await consuming(fixture)
  return { id: (await operator.put(fixture.user, 'm', properties)).msgId }
}

async function consuming(fixture: Fixture<Viewer>): Promise<UserClient> {
  const { user } = fixture
  const operator = operatorOf(fixture)
  await operator.heartbeat(user, { [user]: {} })
  const queue = { consumerGroup: user, topic: user, queueId: 0 }
  await operator.must(RequestCode.UPDATE_CONSUMER_OFFSET, { ...queue, commitOffset: 0 })
  return operator
}

/** Stores a message, and sends it back: for a retry with a level above 0, else as a dead letter. */
const failed = (delayLevel: number) => async (fixture: Fixture<Viewer>) => {
  const { user } = fixture
  const operator = await consuming(fixture)
  const { offset, msgId } = await operator.put(user, 'm', { UNIQ_KEY: `FAILED${delayLevel + 1}` })
  await operator.must(RequestCode.CONSUMER_SEND_MSG_BACK, { offset, group: user, delayLevel })
  const queue = { consumerGroup: user, topic: user, queueId: 0 }
  await operator.must(RequestCode.UPDATE_CONSUMER_OFFSET, { ...queue, commitOffset: 1 })
  return { id: msgId }
}

const ofUser = ({ user }: Fixture<Viewer>) => ({ user: `${user}-2`, password: 'secret' })
const policy = (fixture: Fixture<Viewer>) => ({
  ...ofUser(fixture),
  resource: 'Topic:T',
  permissions: ['Pub']
})
const createsUser = runs('createUser', ofUser)
const createsPolicy = inTurn(createsUser, runs('createPolicy', policy))
const exports: Cause = async ({ open }) => (await open()).get('/export?place=C&passwords=1')
const imports = runs('importFile', ({ user }) => ({
  file: JSON.stringify({
    topicConfigTable: { [user]: { topicName: user } },
    subscriptionGroupTable: { [user]: { groupName: user } }
  })
}))
const logsIn: Cause = async ({ open, user }) => {
  const { console } = await open()
  const form = new URLSearchParams({ name: user, password: 'secret' })
  const { headers } = await console.fetch('/login', { method: 'POST', body: form })
  const cookie = headers.get('set-cookie')!.split(';')[0]!
  await console.fetch('/logout', { method: 'POST', headers: { cookie } })
}
const memberOf = ({ cluster }: Fixture<Viewer>): string =>
  cluster.brokers.find(({ term }) => !term.isActive)!.store.raft.status().selfId

export const dashboard: Way<Viewer> = {
  sources: ['dashboard/'],
  members: 3,
  without: { connections: 'its users share its connections' },
  causes: {
    UPDATE_AND_CREATE_TOPIC: runs('createTopic', ({ user }) => ({ topic: `${user}-new` })),
    DELETE_TOPIC_IN_BROKER: runs('deleteTopic'),
    DELETE_TOPIC_IN_NAMESRV: runs('deleteTopic'),
    PUT_KV_CONFIG: runs('changeTopic', { ordered: true }),
    UPDATE_AND_CREATE_SUBSCRIPTIONGROUP: inTurn(
      imports,
      runs('createGroup', ({ user }) => ({ group: `${user}-2` }))
    ),
    DELETE_SUBSCRIPTIONGROUP: runs('deleteGroup'),
    INVOKE_BROKER_TO_RESET_OFFSET: inTurn(
      consuming,
      runs('resetOffset', { time: '0' }),
      runs('skipBacklog')
    ),
    CHANGE_KEY: runs(
      'rewindKey',
      async ({ cluster, user }) => {
        const leader = cluster.leader()
        const topic = { ...leader.topics.find(user)!, attributes: { 'order.by': 'KEY' } }
        await leader.term.execute({ type: 'putTopic', topic, ifAbsent: false }, CLUSTER)
        return { key: 'k', time: '0' }
      },
      'post'
    ),
    CANCEL_MESSAGES: runs('cancelMessage', delayed),
    DELIVER_NOW: runs('deliverMessageNow', delayed),
    CHANGE_RETRY: runs('retryMessage', failed(18)),
    ABORT_JOB: runs(
      'abortMessage',
      async fixture => {
        const { user } = fixture
        const operator = await consuming(fixture)
        const { msgId } = await operator.put(user, 'm', { UNIQ_KEY: 'RUNNING' })
        await operator.pull(user, 0, 0, { group: user })
        return { id: msgId }
      },
      'post'
    ),
    RESEND_MESSAGE: runs('resendMessage', failed(-1)),
    UPDATE_CONSUMER_OFFSET: runs('resendDeadLetters', failed(-1)),
    DISCARD_DEAD_LETTERS: runs('discardDeadLetters', async fixture => {
      await failed(-1)(fixture)
      const { body } = await operatorOf(fixture).pull(dlqTopic(fixture.user), 0, 0, {
        group: fixture.user
      })
      return { ids: decodeStoredMessages(body!).map(offsetIdOf) }
    }),
    CONSUME_MESSAGE_DIRECTLY: runs(
      'consumeMessage',
      async fixture => ({ id: (await (await consuming(fixture)).put(fixture.user, 'm')).msgId }),
      'post'
    ),
    REMOVE_REPEATING_JOB: runs('removeRepeatingJob', async fixture => {
      const job = { topic: fixture.user, key: 'k', cron: '0 0 1 1 *', timeZone: 'UTC' }
      await operatorOf(fixture).must(RequestCode.PUT_REPEATING_JOB, job, Buffer.from('m'))
      return { name: 'k' }
    }),
    AUTH_CREATE_USER: createsUser,
    AUTH_UPDATE_USER: inTurn(createsUser, runs('changeUser', ofUser)),
    AUTH_DELETE_USER: inTurn(createsUser, runs('deleteUser', ofUser)),
    AUTH_GET_USER: inTurn(createsUser, runs('deleteUser', ofUser)),
    AUTH_LIST_USER: exports,
    AUTH_CREATE_ACL: createsPolicy,
    AUTH_UPDATE_ACL: inTurn(createsPolicy, runs('changePolicy', policy)),
    AUTH_DELETE_ACL: inTurn(createsPolicy, runs('deletePolicy', policy)),
    PUT_QUOTAS: runs('changeQuotas', { user: 'shop', topics: '5' }),
    UPDATE_BROKER_CONFIG: runs('changeSetting', ({ cluster }) => ({
      address: cluster.leader().address,
      setting: 'maxTopics',
      value: '9999'
    })),
    RAFT_CHANGE_MEMBER: runs('addMember', { broker: 'b', node: 'no such node' }, 'post'),
    RAFT_TRANSFER_LEADER: inTurn(
      runs('transferLeadership', fixture => ({ broker: 'b', node: memberOf(fixture) })),
      // The response only says that the member was elected. Later cells need it to take writes.
      ({ cluster }) => cluster.settled()
    ),
    LOGIN: logsIn,
    LOGOUT: logsIn,
    DOWNLOAD: exports
  },
  cannot: because('it has no such action'),
  async start({ t, cluster, users, auditFiles }) {
    // Its own roles deny, because it acts with the permissions of its account.
    const lines = users.map(name => `${name}=secret${name === 'denial' ? '' : ',1'}\n`).join('')
    const options = { client: SERVER, users: lines, auditFiles }
    const console = await openConsole(t, cluster.nameServer, options)
    return async (_, user) => {
      const headers = { authorization: `Basic ${btoa(`${user}:secret`)}` }
      const post: Viewer['post'] = (action, fields) => console.post(action, fields, headers)
      const once = async (action: string, fields: object): Promise<void> =>
        expect((await post(action, fields)).status, 200)
      const get = async (path: string): Promise<void> =>
        expect((await console.fetch(`/api${path}`, { headers })).status, 200)
      return {
        console,
        get,
        post,
        act: (action, fields) =>
          eventually(async () => {
            const response = await post(action, fields)
            if (response.ok || [404, 409].includes(response.status)) return response.ok
            throw new Error(`${action}: ${await response.text()}`)
          }),
        send: (topic, body = 'm') => once('sendMessage', { topic, body }),
        createTopic: topic => once('createTopic', { topic, place: 'C' }),
        async receive(_, group, fill) {
          if (group !== user) return await once('createGroup', { group, place: 'C' })
          await get(`/messages/${((await fill()) as { msgId: string }).msgId}`)
        }
      }
    }
  }
}
