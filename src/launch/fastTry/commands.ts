import { join } from 'node:path'
import process from 'node:process'
import { pause } from '../../platform/index.ts'
import { hiddenAt } from '../../remoting/index.ts'
import { type ClusterView, readCluster, waitsToBeAdded } from './cluster.ts'
import { type Layout, LOOPBACK, type Member, RAFT_CONF, RAFT_CONFS, saveChoices } from './layout.ts'
import type { FastTrySession } from './session.ts'
import { readFromBucket } from './tieredStorageTrial.ts'
import { exchangeMessages } from './trial.ts'

const POLL_MS = 100
/**
 * Timeout for the first election, which needs all members, ms. Later ones take up to two
 * seconds.
 */
const LEADER_TIMEOUT_MS = 60_000

export const VERBS = [
  'start',
  'stop',
  'restart',
  'kill',
  'kill machine',
  'status',
  'open',
  'close',
  'clean'
] as const
export type Verb = (typeof VERBS)[number]

/** Runs a command line; a null `target` means the whole cluster. */
export async function run(
  session: FastTrySession,
  verb: Verb,
  target: string | null
): Promise<void> {
  switch (verb) {
    case 'start':
      if (target === 's3') return startTieredStorage(session)
      return target === null ? startAll(session) : startMember(session, await pick(session, target))
    case 'stop':
      return target === null ? stopAll(session) : stopOne(session, await pick(session, target))
    case 'restart':
      return target === null
        ? restartAll(session)
        : restartOne(session, await pick(session, target))
    case 'kill':
      return target === null ? killAll(session) : killProcess(session, await pick(session, target))
    case 'kill machine':
      return target === null ? killAll(session) : killOne(session, await pick(session, target))
    case 'status':
      return status(session)
    case 'open':
    case 'close':
      return restartAll(session)
    case 'clean':
      return clean(session)
  }
}

function members(layout: Layout): Member[] {
  return [layout.namesrv, ...layout.brokers, ...optionalMembers(layout)]
}

function optionalMembers(layout: Layout): Member[] {
  return [
    ...layout.spares,
    layout.proxy,
    layout.mqtt,
    layout.amqp,
    layout.dashboard,
    layout.objectStoreMember
  ]
}

/** Returns the bootstrap members and any other members that were started before. */
async function activeMembers({ layout, platform }: FastTrySession): Promise<Member[]> {
  const usual = [layout.namesrv, ...layout.brokers]
  for (const member of optionalMembers(layout)) {
    if (await platform.disk.exists(member.config.file)) usual.push(member)
  }
  return usual
}

/** Returns the member for a name, `leader`, or a broker's `host:port`. */
async function pick(session: FastTrySession, target: string): Promise<Member> {
  const { layout } = session
  if (target === 'leader') {
    const { leader } = await readCluster(session)
    if (leader === null) throw new Error('The cluster has no leader: try again in a few seconds.')
    return leader
  }
  const port = /:(\d+)$/.exec(target)?.[1]
  const found = members(layout).find(
    member => member.name === target || (port !== undefined && member.port === Number(port))
  )
  if (found === undefined) {
    const names = members(layout).map(({ name }) => name)
    throw new Error(`Unknown name ${target}: use ${names.join(', ')} or leader.`)
  }
  return found
}

async function startAll(session: FastTrySession): Promise<void> {
  const { layout, platform, print } = session
  const { clock } = platform
  await rememberConf(session)
  for (const member of await activeMembers(session)) await startMember(session, member)
  const beganMs = clock.monotonicMs()
  const { leader } = await waitForLeader(session)
  const waitedMs = Math.round(clock.monotonicMs() - beganMs)
  if (layout.conf === RAFT_CONF)
    print(`The leader is ${leader.name} on port ${leader.port} (after ${waitedMs} ms).`)
  print('')
  await exchangeMessages(session)
  print('')
  await session.mqadmin('clusterList', '-n', layout.namesrvAddress)
  print('')
  await printHints(session)
}

/** Starts the object store, and brokers that use it. Throws if a broker has run without it. */
async function startTieredStorage(session: FastTrySession): Promise<void> {
  const { layout, platform, print } = session
  if (layout.conf !== RAFT_CONF)
    throw new Error(`Tiered storage is preconfigured for conf/${RAFT_CONF} only.`)
  const wasOn = await platform.disk.exists(layout.objectStoreMember.config.file)
  if (!wasOn && (await platform.disk.exists(layout.brokers[0]!.config.file)))
    throw new Error(
      '"start s3" needs a new cluster, because a log keeps the size of its segments. Run "clean" first, which removes all data.'
    )
  await rememberConf(session)
  await startMember(session, layout.objectStoreMember)
  for (const member of await activeMembers(session))
    if (member !== layout.objectStoreMember) await startMember(session, member)
  const { leader } = await waitForLeader(session)
  print('')
  await readFromBucket(session, leader)
  print('')
  await printHints(session)
}

/** Records which configuration files the cluster was created from, for later commands. */
async function rememberConf({ layout, platform }: FastTrySession): Promise<void> {
  await saveChoices(layout, platform.disk).catch(explainPermissionError(layout))
}

async function startMember(session: FastTrySession, member: Member): Promise<void> {
  const { layout, processes, print } = session
  const pid = await processes.pid(member)
  if (pid !== null) {
    print(`${member.name} is already running (process ${pid}, port ${member.port}).`)
    return
  }
  await processes.start(member).catch(explainPermissionError(layout))
  print(`${member.name} is up on port ${member.port} (process ${await processes.pid(member)}).`)
  if (!layout.spares.includes(member) || !(await waitsToBeAdded(session, member))) return
  print(`${member.name} is not a member of the group yet. Add it:`)
  print(
    `  bin/mqadmin raftAddMember -n ${layout.namesrvAddress} -c ${layout.clusterName} -i ${member.name}`
  )
}

function explainPermissionError({ stateDirectory }: Layout): (error: unknown) => never {
  return error => {
    const { code } = error as NodeJS.ErrnoException
    if (code !== 'EACCES' && code !== 'EPERM' && code !== 'EROFS') throw error
    throw new Error(
      `No permission to write to ${stateDirectory}. Another user may have run a cluster there: ` +
        'PORT_OFFSET=1000 scripts/fast-try.sh uses a separate directory.',
      { cause: error }
    )
  }
}

async function waitForLeader(session: FastTrySession): Promise<{ leader: Member }> {
  const { clock } = session.platform
  const deadlineMs = clock.monotonicMs() + LEADER_TIMEOUT_MS
  for (;;) {
    const { leader, brokers } = await readCluster(session)
    // Slaves register when they have the log of their master.
    const isComplete = session.layout.conf === RAFT_CONF || brokers >= session.layout.brokers.length
    if (leader !== null && isComplete) return { leader }
    for (const member of await activeMembers(session)) {
      const lastOutput = await session.processes.lastOutput(member)
      if (lastOutput !== null) throw new Error(`${member.name} has exited:\n${lastOutput}`)
    }
    if (clock.monotonicMs() > deadlineMs) {
      throw new Error(
        `No leader after ${LEADER_TIMEOUT_MS / 1000} s. See the logs in ` +
          `${session.layout.stateDirectory}/logs for what the brokers wait for.`
      )
    }
    await pause(clock, POLL_MS)
  }
}

async function stopOne({ processes, print }: FastTrySession, member: Member): Promise<void> {
  print((await processes.stop(member)) ? `${member.name} has stopped.` : notRunning(member))
}

function notRunning(member: Member): string {
  return `${member.name} is not running.`
}

/** Stops the leader last: it then finds no peer to hand over to and need not wait for one. */
async function stopAll(session: FastTrySession): Promise<void> {
  const { layout } = session
  const leader = (await readCluster(session)).leader
  const usual = await activeMembers(session)
  const followers = usual.filter(member => member !== leader && member !== layout.namesrv)
  await Promise.all(followers.map(member => stopOne(session, member)))
  if (leader !== null) await stopOne(session, leader)
  await stopOne(session, layout.namesrv)
}

async function restartOne(session: FastTrySession, member: Member): Promise<void> {
  await stopOne(session, member)
  await startMember(session, member)
}

async function restartAll(session: FastTrySession): Promise<void> {
  await stopAll(session)
  await startAll(session)
}

async function killOne({ processes, print }: FastTrySession, member: Member): Promise<void> {
  print((await processes.kill(member)) ? `${member.name} was killed.` : notRunning(member))
}

/**
 * Kills a broker as a crash would, so that its supervisor restarts it. Other programs stay down.
 */
async function killProcess(session: FastTrySession, member: Member): Promise<void> {
  const { layout, processes, print } = session
  const isBroker = layout.brokers.includes(member) || layout.spares.includes(member)
  const pid = isBroker ? await processes.brokerPid(member) : null
  if (pid === null) {
    await killOne(session, member)
    return
  }
  process.kill(pid, 'SIGKILL')
  const supervisor = `Its supervisor (process ${await processes.pid(member)})`
  print(`${member.name} was killed (process ${pid}). ${supervisor} restarts it,`)
  print('and relays its clients to another broker until then.')
}

async function killAll(session: FastTrySession): Promise<void> {
  const usual = await activeMembers(session)
  await Promise.all(usual.map(member => killOne(session, member)))
}

async function status(session: FastTrySession): Promise<void> {
  const { layout, processes, print } = session
  const view: ClusterView = await readCluster(session)
  for (const member of await activeMembers(session)) {
    const pid = await processes.pid(member)
    const state = pid === null ? 'not running' : `running, process ${pid}`
    const leads = layout.conf === RAFT_CONF && member === view.leader
    const role = leads ? ', leader' : ''
    print(`${member.name.padEnd(8)} port ${String(member.port).padEnd(6)} ${state}${role}`)
  }
  print(`State and logs: ${layout.stateDirectory}`)
  if (view.reachable) {
    print('')
    await session.mqadmin('clusterList', '-n', layout.namesrvAddress)
  }
}

/** Throws if the directory belongs to RocketMQ's own fast-try, which uses the same path. */
async function assertOwnDirectory({ layout, platform }: FastTrySession): Promise<void> {
  const { assertNoForeignFiles } = await import('../../store/index.ts')
  for (const { name, isDirectory } of await platform.disk.list(layout.stateDirectory)) {
    const directory = join(layout.stateDirectory, name)
    if (!isDirectory) continue
    await assertNoForeignFiles(platform.disk, directory).catch(cause => {
      throw new Error(`${directory} does not belong to this cluster: nothing was removed.`, {
        cause
      })
    })
  }
}

async function clean(session: FastTrySession): Promise<void> {
  const { layout, platform, processes, print } = session
  await assertOwnDirectory(session)
  for (const member of members(layout)) {
    if (await processes.kill(member)) print(`${member.name} was killed.`)
  }
  await platform.disk.remove(layout.stateDirectory).catch(explainPermissionError(layout))
  print(`Removed ${layout.stateDirectory}.`)
}

async function printHints(session: FastTrySession): Promise<void> {
  const { layout, platform, print } = session
  const { proxy, mqtt, amqp, dashboard } = layout
  const self =
    layout.namesrv.port === 9876
      ? 'scripts/fast-try.sh'
      : `PORT_OFFSET=${layout.namesrv.port - 9876} scripts/fast-try.sh`
  const { leaderAddress } = await readCluster(session)
  if (layout.host !== LOOPBACK && leaderAddress !== undefined) {
    const nameServer = leaderAddress.replace(/\d+$/, String(layout.namesrv.port))
    print(`The cluster is open to everyone who reaches this machine, at ${nameServer}.`)
    if ((await hiddenAt(platform.network, leaderAddress)) !== null)
      print(`This machine cannot reach that address. After a change of networks: ${self} open`)
  }
  print(`Point any RocketMQ client at the name server ${layout.namesrvAddress}. Next steps:`)
  if (layout.conf === RAFT_CONF)
    print(`  ${self} kill leader      another broker takes over, clients notice nothing`)
  else if (RAFT_CONFS.includes(layout.conf))
    print(`  ${self} kill machine a-m1  another member leads group a; other groups notice nothing`)
  else print(`  ${self} kill machine broker-a  its slave, if it has one, serves consumers`)
  print(`  ${self} status           shows what runs and who leads`)
  if (layout.host === LOOPBACK)
    print(`  ${self} open             admits other machines and containers; now only this one`)
  else print(`  ${self} close            admits only this machine again`)
  print(`  ${self} start proxy      for gRPC clients (RocketMQ 5), on port ${proxy.port}`)
  print(`  ${self} start mqtt       for MQTT clients, on port ${mqtt.port}`)
  print(`  ${self} start amqp       for JMS and AMQP 1.0 clients, on port ${amqp.port}`)
  print(`  ${self} start dashboard  web console at http://127.0.0.1:${dashboard.port}`)
  if (layout.conf === RAFT_CONF)
    print(`  ${self} start s3         after "clean": old messages go to S3 (fetches SeaweedFS)`)
  print(
    `  NAMESRV_ADDR=${layout.namesrvAddress} bin/tools.sh org.apache.rocketmq.example.quickstart.Producer`
  )
  print(`  bin/mqadmin topicStatus -n ${layout.namesrvAddress} -t TopicTest`)
  print(`  ${self} stop             stops everything; "clean" also removes all data`)
  print(`State and logs: ${layout.stateDirectory}`)
}
