// tier: thorough (a long series of cases)
/** A restore finds out that its group lives, and two logs under one name are critical. */
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { runMqadmin } from '../../../src/admin/index.ts'
import { findings } from '../../../src/broker/admin/conditions/index.ts'
import { type Broker, handleProbe } from '../../../src/broker/index.ts'
import { STORE_COMMANDS } from '../../../src/launch/commands/storeCommands.ts'
import { ResponseCode } from '../../../src/protocol/index.ts'
import { freePorts } from '../../helpers/freePorts.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import {
  eventually,
  halt,
  movedPlatform,
  newDirectory,
  platform,
  type Settings,
  serving,
  startBroker,
  TestClient,
  until
} from '../helpers.ts'

/** Three members that start as the chart's pods do, and a backup with the message `old`. */
async function release(t: Test) {
  const namesrvAddr = `127.0.0.1:${(await startNameServer(t)).server.port}`
  const moved = movedPlatform()
  const ports = await freePorts(6)
  const backups = newDirectory()
  const brokers: Broker[] = []
  const settings = [0, 1, 2].map(
    (n): Settings => ({
      namesrvAddr,
      brokerName: 'b',
      listenPort: String(ports[n]),
      storePathRootDir: newDirectory(),
      enableDLegerCommitLog: 'true',
      dLegerGroup: 'b',
      dLegerSelfId: `n${n}`,
      dLegerPeers: `n${n}-127.0.0.1:${ports[n + 3]}`,
      raftJoin: 'true',
      forwardHoldMillis: '0'
    })
  )
  const mqadmin = async (...line: string[]): Promise<{ status: number; text: string }> => {
    let text = ''
    const print = (part: string): void => {
      text += part
    }
    const io = { platform, env: { NAMESRV_ADDR: namesrvAddr }, stdout: print, stderr: print }
    return { status: await runMqadmin(line, io, STORE_COMMANDS), text }
  }
  const start = async (n: number): Promise<Broker> => {
    const onRestart = (): void => void starting.then(halt).then(() => start(n))
    const starting: Promise<Broker> = startBroker(t, settings[n], { platform: moved, onRestart })
    brokers[n] = await starting
    return starting
  }
  /** Empties the first member's volume and restores into it. */
  const restore = (...options: string[]) => {
    rmSync(settings[0]!['storePathRootDir']!, { recursive: true, force: true })
    const file = join(backups, 'broker.conf')
    writeFileSync(
      file,
      Object.entries(settings[0]!)
        .map(pair => pair.join('='))
        .join('\n')
    )
    return mqadmin('restore', '-c', file, '-d', backups, '-y', ...options)
  }
  const send = async (n: number, body: string): Promise<number> =>
    (await new TestClient(t, brokers[n]!.address).send('T', body)).code
  const old = await startBroker(t, { namesrvAddr, brokerName: 'b' })
  await serving(old)
  await new TestClient(t, old.address).send('T', 'old')
  await mqadmin('backup', '-b', old.address, '-d', backups)
  return { old, brokers, settings, moved, mqadmin, start, restore, send }
}

async function conditionsOf(broker: Broker): Promise<string[]> {
  return (await findings(broker)).map(({ condition }) => condition.name)
}

t.test('a restored store waits for its members, and yields if they have a log', async t => {
  const { old, brokers, moved, start, restore, send } = await release(t)
  await halt(old)
  t.match(await restore('--ifNeeded', '--members', '3'), { status: 0, text: /Restored into/ })
  const first = await start(0)
  await until(() => first.term.isActive)
  moved.advance(60_000)
  t.equal(await send(0, 'too early'), ResponseCode.SERVICE_NOT_AVAILABLE)
  t.ok((await conditionsOf(first)).includes('restoreUnconfirmed'))
  t.match(await handleProbe(first, '/ready'), { status: 503, body: /other members have joined/ })
  const second = await start(1)
  await until(() => first.admission.acceptsWrites() && second.member.hasState())
  const third = await start(2)
  await until(() => third.member.hasState())
  await eventually(async () => (await send(0, 'new')) === 0)
  await Promise.all(brokers.map(halt))

  t.match(await restore('--ifNeeded'), { status: 0, text: /Restored into/ })
  const restored = await start(0)
  await Promise.all([start(1), start(2)])
  await until(() => brokers[0] !== restored && brokers[0]!.member.hasState())
  await until(() => brokers[0]!.store.queues.count('T', 0, 0) === 2)
  await until(() => brokers.filter(broker => broker.admission.acceptsWrites()).length === 1)
  await eventually(async () => !(await conditionsOf(brokers[0]!)).includes('twoLogs'))
})

t.test('without a number of members, a restored store takes writes after a while', async t => {
  const { old, moved, start, restore, send } = await release(t)
  await halt(old)
  await restore('--ifNeeded')
  const broker = await start(0)
  await until(() => broker.term.isActive)
  t.notOk(broker.admission.acceptsWrites())
  moved.advance(30_000)
  await until(() => broker.admission.acceptsWrites())
  t.equal(await send(0, 'alone'), 0)
})

t.test('a restore beside its running group is rejected; if forced, both are critical', async t => {
  const { old, mqadmin, start, restore } = await release(t)
  await eventually(async () => (await mqadmin('check')).status === 0)
  t.match(await restore(), { status: 1, text: /b is running at/ })
  t.equal((await restore('--force')).status, 0)
  const restored = await start(0)
  for (const broker of [old, restored])
    await eventually(async () => (await conditionsOf(broker)).includes('twoLogs'))
  t.match(await mqadmin('check'), { status: 2, text: /Another log has the same name/ })
  await halt(old)
  await eventually(async () => !(await conditionsOf(restored)).includes('twoLogs'))
})
