// tier: thorough (takes seconds)
/** `mqadmin check`, `raftStatus` and the metrics name the slow part of a group, with its figure. */
import t, { type Test } from 'tap'
import { runMqadmin } from '../../../src/admin/index.ts'
import type { Broker } from '../../../src/broker/index.ts'
import { type ConnectOptions, pause, type Socket } from '../../../src/platform/index.ts'
import { thorough } from '../../helpers/needs.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import { Mortal } from '../../raft/node/killablePlatform.ts'
import {
  eventually,
  leaderOf,
  memberSettings,
  platform,
  type Settings,
  serving,
  startBroker,
  TestClient
} from '../helpers.ts'

/** A machine whose disk and outgoing connections can be slowed down, and whose clock can leap. */
class Machine {
  syncMs = 0
  /** Delay of the data to each port, ms. */
  readonly delaysMs = new Map<number, number>()
  stalledMs = 0
  busyMs = 0
  readonly platform: Mortal

  constructor() {
    const { clock, network } = platform
    const slow = {
      ...platform,
      clock: { ...clock, monotonicMs: () => clock.monotonicMs() + this.stalledMs },
      host: { ...platform.host, busyMs: () => this.busyMs },
      network: { ...network, connect: (options: ConnectOptions) => this.#connect(options) }
    }
    this.platform = new Mortal(slow, 'boot')
    this.platform.trouble = async () => {
      if (this.syncMs > 0) await pause(clock, this.syncMs)
      return null
    }
  }

  #connect(options: ConnectOptions): Socket {
    const socket = platform.network.connect(options)
    const write = socket.write.bind(socket)
    socket.write = buffers => {
      const delayMs = this.delaysMs.get(options.port)
      if (delayMs === undefined) return write(buffers)
      const copy = Buffer.concat(buffers)
      platform.clock.after(delayMs, () => write([copy]))
      return true
    }
    return socket
  }
}

async function startGroup(t: Test, count: number, more: Settings = {}) {
  const { server } = await startNameServer(t)
  const namesrvAddr = `127.0.0.1:${server.port}`
  const settings = await memberSettings(count, {
    namesrvAddr,
    flushDiskType: 'SYNC_FLUSH',
    ...more
  })
  const machines = settings.map(() => new Machine())
  const brokers = await Promise.all(
    settings.map((each, at) => startBroker(t, each, { platform: machines[at]!.platform }))
  )
  const mqadmin = async (...argv: string[]): Promise<string> => {
    let text = ''
    const write = (more: string): void => {
      text += more
    }
    await runMqadmin([...argv, '-n', namesrvAddr], {
      stdout: write,
      stderr: write,
      env: {},
      platform
    })
    return text
  }
  return { machines, brokers, mqadmin }
}

async function metric(broker: Broker, name: string, member?: string): Promise<number | undefined> {
  const family = (await broker.metrics()).find(each => each.name === `ledgermq_raft_${name}`)
  return family?.values.find(({ labels }) => labels['member'] === member)?.value
}

t.test('a slow disk and a slow link are named with their figures', thorough(), async t => {
  const { machines, brokers, mqadmin } = await startGroup(t, 3, {
    raftElectionTimeoutMillis: '3000'
  })
  const leader = await leaderOf(brokers)
  const at = brokers.indexOf(leader)
  const [disk, link] = [(at + 1) % 3, (at + 2) % 3]
  t.ok((await metric(leader, 'election_timeout_seconds'))! >= 3, 'the setting is in effect')
  machines[disk]!.syncMs = 400
  machines[at]!.delaysMs.set(leader.config.settings.peers[link]!.port, 300)
  const client = new TestClient(t, leader.address)
  let text = ''
  await eventually(async () => {
    await client.send('T', 'x')
    text = await mqadmin('check')
    return text.includes('LMQ4039') && text.includes('LMQ4040')
  })
  t.match(text, new RegExp(`The disk is slow.*n${disk} needs \\d{3,} ms for a sync`))
  t.match(text, new RegExp(`n${at} to n${link}: \\d{3,} ms for a round trip`))
  await eventually(async () => {
    await client.send('T', 'x')
    return (await metric(leader, 'member_sync_seconds', `n${disk}`))! >= 0.39
  })
  t.ok((await metric(leader, 'member_round_trip_seconds', `n${link}`))! >= 0.29)
  text = await mqadmin('raftStatus', '-b', leader.address)
  t.match(text, new RegExp(`#Trouble +n${disk} has a slow disk: \\d+ ms`))
  t.match(text, new RegExp(`#Trouble +n${link} has a slow link: \\d+ ms`))
  machines[disk]!.syncMs = 0
  await eventually(async () => {
    await client.send('T', 'x')
    return !(await mqadmin('check')).includes('LMQ4039')
  })
})

t.test('check reports that one more loss stops the group', async t => {
  const { brokers, mqadmin } = await startGroup(t, 3)
  const lost = (brokers.indexOf(await leaderOf(brokers)) + 1) % 3
  t.notMatch(await mqadmin('check'), /one more voter/)
  await brokers[lost]!.stop()
  let text = ''
  await eventually(async () => {
    text = await mqadmin('check')
    return text.includes(`n${lost} is not connected`)
  })
  t.match(text, 'stops if one more voter is lost')
})

t.test('a member that responds but stores nothing is not up', thorough(), async t => {
  const { machines, brokers, mqadmin } = await startGroup(t, 3)
  const leader = await leaderOf(brokers)
  const stuck = (brokers.indexOf(leader) + 1) % 3
  let resume = (_: null): void => {}
  const resumed = new Promise<null>(resolve => {
    resume = resolve
  })
  machines[stuck]!.platform.trouble = () => resumed
  await new TestClient(t, leader.address).send('T', 'x')
  let text = ''
  await eventually(async () => {
    text = await mqadmin('check')
    return text.includes(`n${stuck} is catching up: 0 %, 1 MiB left, the lag is not shrinking`)
  }).finally(() => resume(null))
  t.match(text, 'stops if one more voter is lost')
  await eventually(async () => (await metric(leader, 'member_up', `n${stuck}`)) === 1)
})

t.test('recurring stalls are reported for a minute', async t => {
  const { machines, brokers, mqadmin } = await startGroup(t, 1)
  const [machine, broker] = [machines[0]!, brokers[0]!]
  await serving(broker)
  const stall = (ms: number): void => {
    machine.stalledMs += ms
    broker.member.stalls.check()
  }
  for (const ms of [1_500, 20_000, 1_500]) stall(ms)
  await eventually(async () => !(await mqadmin('check')).includes('no broker'))
  t.match(await mqadmin('check'), /LMQ4041.*n0 stalled \d times in a minute, for up to 2\d\.\d s/)
  stall(60_000)
  t.equal(broker.member.stalls.recentMs().length, 1)
})

t.test('a leader whose thread is busy for a minute is reported as saturated', async t => {
  const { machines, brokers, mqadmin } = await startGroup(t, 1)
  const [machine, broker] = [machines[0]!, brokers[0]!]
  await serving(broker)
  await eventually(async () => !(await mqadmin('check')).includes('no broker'))
  broker.rates.stop()
  const checkAfter = (utilization: number): Promise<string> => {
    for (let second = 0; second <= 60; second++) {
      machine.stalledMs += 1_000
      machine.busyMs += 1_000 * utilization
      broker.rates.sample()
    }
    return mqadmin('check')
  }
  t.match(await checkAfter(0.97), /LMQ4043.*n0 was busy for 9\d %/)
  t.notMatch(await checkAfter(0.8), /LMQ4043/)
})
