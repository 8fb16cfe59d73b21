// tier: thorough (repeats with a group of processes what other files test in one)
import t from 'tap'
import { TestClient } from '../broker/helpers.ts'
import { freePortOffset } from '../helpers/freePorts.ts'
import { root, runProgram } from './programs.ts'

const OFFSET = await freePortOffset()

t.test("the files of RocketMQ's courses: two masters and two slaves", async t => {
  const fastTry = async (...argv: string[]): Promise<string> => {
    const env = { PORT_OFFSET: String(OFFSET) }
    const { status, stdout, stderr } = await runProgram(t, `${root}/scripts/fast-try.sh`, argv, {
      env
    })
    if (status !== 0) throw new Error(`fast-try.sh ${argv.join(' ')}: ${status} ${stdout}${stderr}`)
    return stdout
  }
  await fastTry('clean')
  t.teardown(() => fastTry('clean'))
  const text = await fastTry('--conf', '2m-2s-sync')
  t.match(text, 'Sent and received "Hello from message 4"')
  const ids = (list: string): string[] =>
    [...list.matchAll(/^DefaultCluster +(broker-[ab]) +(\d)/gm)].map(
      ([, name, id]) => `${name} ${id}`
    )
  t.strictSame(ids(text), ['broker-a 0', 'broker-a 1', 'broker-b 0', 'broker-b 1'])

  t.test('the slave of a dead master serves consumers', async t => {
    await fastTry('kill', 'machine', 'broker-a')
    const list = await fastTry('status')
    t.strictSame(ids(list), ['broker-a 1', 'broker-b 0', 'broker-b 1'])
    const read: string[] = []
    for (const port of [10_931, 10_971]) {
      const slave = new TestClient(t, `127.0.0.1:${port + OFFSET}`)
      for (let queueId = 0; queueId < 4; queueId++)
        read.push(...(await slave.read('FastTry', queueId)).map(({ body }) => body.toString()))
    }
    t.equal(read.length, 5)
    for (let n = 0; n < 5; n++) t.ok(read.includes(`Hello from message ${n}`))
  })
})
