// tier: default
import t, { type Test } from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import { createRealPlatform, silentLogger } from '../../src/platform/index.ts'
import {
  RaftResponseBody,
  RaftStatusBody,
  RequestCode,
  ResponseCode,
  response
} from '../../src/protocol/index.ts'
import { RemotingServer } from '../../src/remoting/index.ts'

const platform = createRealPlatform()
const status = {
  group: 'g',
  selfId: 'n1',
  role: 'leader',
  membership: 'voter',
  term: 2,
  leaderId: 'n1',
  leaderless: '',
  leaderAddr: '',
  configurationVersion: 2,
  configurationCommitted: true,
  commitIndex: 9,
  lastIndex: 9,
  appliedIndex: 9,
  durableIndex: 9,
  trouble: '',
  members: []
}

/** A member that returns these responses to changes, in order; null closes the connection. */
async function member(
  t: Test,
  responses: ({ refusal: string; text: string } | null)[],
  progress = {}
) {
  const server = new RemotingServer({
    ...platform,
    logger: silentLogger,
    host: '127.0.0.1',
    port: 0
  })
  const voter = { id: 'n3', role: 'voter', uid: '', raftAddr: '', brokerAddr: '', priority: 0 }
  const rest = {
    connected: true,
    active: true,
    diskFull: false,
    matchIndex: 9,
    lagEntries: 0,
    paused: false,
    unlisted: false,
    problem: ''
  }
  server.handle(RequestCode.RAFT_STATUS, () => {
    const body = RaftStatusBody.encode({ ...status, members: [{ ...voter, ...rest, ...progress }] })
    return response(ResponseCode.SUCCESS, null, {}, Buffer.from(body))
  })
  server.handle(RequestCode.RAFT_CHANGE_MEMBER, (_request, connection) => {
    const reply = responses.shift() ?? null
    if (reply === null) connection.close('the leader dies')
    const body = RaftResponseBody.encode({ refusal: '', text: '', leaderId: 'n1', ...reply })
    return response(ResponseCode.SUCCESS, null, {}, Buffer.from(body))
  })
  await server.start()
  t.teardown(() => server.stop())
  return async (line: string): Promise<{ code: number; out: string; err: string }> => {
    const written = { out: '', err: '' }
    const code = await runMqadmin([...line.split(' '), '-b', `127.0.0.1:${server.port}`], {
      stdout: text => {
        written.out += text
      },
      stderr: text => {
        written.err += text
      },
      env: { NAMESRV_ADDR: '127.0.0.1:1' },
      platform
    })
    return { code, ...written }
  }
}

const isMember = { refusal: 'isMember', text: 'n3 is a learner of the group already' }

t.test('a node that was added before the leader died is added', async t => {
  for (const lost of [null, { refusal: 'lost', text: 'leadership ended before the commit' }]) {
    const mqadmin = await member(t, [lost, isMember])
    const { code, out, err } = await mqadmin('raftAddMember -i n3')
    t.equal(code, 0, err)
    t.match(
      out,
      /the change was made before the connection to the leader was lost\nn3 is a voter of the group/
    )
  }
})

t.test('one that was a member before anybody asked is rejected', async t => {
  const mqadmin = await member(t, [isMember])
  const { code, err } = await mqadmin('raftAddMember -i n3')
  t.equal(code, 1)
  t.match(err, /n3 is a learner of the group already/)
})

t.test('a member that could not commit is not up, and its progress is shown', async t => {
  const figures = { catchUpPercent: 42, catchUpBytes: 3 * 2 ** 20 }
  for (const [more, text] of [
    [{ catchUpMs: 34_500 }, 'about 35 s'],
    [{ catchUpProblem: 'no space' }, 'no space'],
    [{}, 'the lag is not shrinking']
  ] as const) {
    const { out } = await (await member(t, [], { ...figures, ...more }))('raftStatus')
    t.match(out, /^n3 +voter +catching up /m)
    t.match(out, `n3 is catching up: 42 %, 3 MiB left, ${text}`)
  }
})
