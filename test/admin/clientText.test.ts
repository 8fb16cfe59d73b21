// tier: default
/** What clients have chosen stays text in the output of mqadmin. */
import t from 'tap'
import { command } from '../../src/admin/cli/command.ts'
import { CommandError } from '../../src/admin/cli/errors.ts'
import { runMqadmin } from '../../src/admin/index.ts'
import { format } from '../../src/admin/text/format.ts'
import { createRealPlatform } from '../../src/platform/index.ts'
import { TestClient } from '../broker/helpers.ts'
import { producerOf, startCluster } from '../client/cluster.ts'

const platform = createRealPlatform()
const HOSTILE = 'a\x1b[31m\x07\x7f\x9b\u202e\u2066\u2028\rb\nFORGED'
const ESCAPED = String.raw`a\u001b[31m\u0007\u007f\u009b\u202e\u2066\u2028\rb\nFORGED`
const UNSAFE = /(?![\n\t])[\p{Cc}\u202e\u2066\u2028]|^FORGED/mu

const echo = command({
  name: 'echo',
  description: 'Puts a string into each kind of output',
  example: '',
  options: {},
  async *run(context) {
    context.note('%s%n', HOSTILE)
    context.warn(HOSTILE)
    yield { list: [{ name: HOSTILE }], map: new Map([[HOSTILE, HOSTILE]]) }
    throw new CommandError(HOSTILE)
  },
  text: ({ list, map }) => `${list[0]!.name} ${[...map].flat().join(' ')}\n`
})

async function run(argv: string[], env: Record<string, string> = {}, isStdoutTerminal = true) {
  const ran = { out: '', err: '' }
  const stdout = (text: string): void => {
    ran.out += text
  }
  const stderr = (text: string): void => {
    ran.err += text
  }
  await runMqadmin(argv, { stdout, stderr, env, platform, isStdoutTerminal }, [echo])
  return ran
}

t.test('a cell is escaped before it is padded, and ordinary text is unchanged', async t => {
  t.equal(format('%-6s|%s%n', 'a\nb', 'C:\\订单 👩‍👧'), 'a\\nb  |C:\\订单 👩‍👧\n')
})

t.test('a command needs no code of its own to escape results, notes and errors', async t => {
  const { out, err } = await run(['echo'])
  t.equal(out, `${ESCAPED}\n${ESCAPED} ${ESCAPED} ${ESCAPED}\n`)
  t.match(err, /^a.u001b.*\n {4}FORGED\nmqadmin echo: a.u001b/)
  t.notMatch(err, UNSAFE)
  const json = (await run(['echo', '--format', 'json'])).out
  t.notMatch(json, UNSAFE)
  t.strictSame(JSON.parse(json), [{ list: [{ name: HOSTILE }], map: { [HOSTILE]: HOSTILE } }])
})

t.test('messages and clients with control characters', async t => {
  const cluster = await startCluster(t, 1)
  const { address } = await cluster.settled()
  const directory = t.testdir()
  const env = { NAMESRV_ADDR: cluster.nameServer, HOME: directory, TMPDIR: directory }
  for (const topic of ['Orders', 'Documents']) await cluster.topic(topic, 1)
  const producer = await producerOf(t, cluster)
  const { offsetMessageId, messageId } = await producer.send({
    topic: 'Orders',
    body: HOSTILE,
    tag: HOSTILE,
    keys: HOSTILE,
    properties: { [HOSTILE]: HOSTILE }
  })
  const client = new TestClient(t, address, HOSTILE)
  await client.heartbeat('billing', { Orders: { expression: HOSTILE } }, { producers: [HOSTILE] })

  for (const line of [
    'consumerConnection -g billing',
    `producer -b ${address}`,
    `queryMsgById -i ${offsetMessageId} -f UTF-8`,
    `queryMsgByUniqueKey -t Orders -i ${messageId}`,
    'printMsg -t Orders',
    'printMsgByQueue -t Orders -a b -i 0 -p true -d true -f true',
    'consumeMessage -t Orders'
  ]) {
    const { out } = await run(line.split(' '), env)
    t.ok(out.includes(ESCAPED), line)
    t.notMatch(out, UNSAFE, line)
  }

  const body = '{\r\n\t"name": "订单"\n}'
  await producer.send({ topic: 'Documents', body })
  const piped = await run(['printMsg', '-t', 'Documents'], env, false)
  t.ok(piped.out.includes(`BODY: ${body}\n`), 'a script gets the lines of a body unchanged')
  t.notMatch((await run(['printMsg', '-t', 'Orders'], env, false)).out, '\x1b')
})
