/**
 * The rollback, in which the RocketMQ brokers that this group has replaced take over again:
 *
 *   exposed: the group serves. RocketMQ is a master under its other name, without permissions, so
 *       │    clients send it heartbeats but use none of its queues. It gets the data in rounds
 *   sending: all members hold requests, and RocketMQ gets the rest. A failure up to here is undone
 *       │
 *   switching: RocketMQ takes the leader's place in the routes. Then it `serves`: the members
 *       │      relay to it, and its other brokers get their settings. A failure is retried
 *   done: clients have had the time to refresh their routes
 */

import { jobCount, type LeaderTerm, type MigrationContext, rollbackOf } from '../../broker/index.ts'
import { pause, reasonOf } from '../../platform/index.ts'
import { REPLACED_SUFFIX, topicKindOf } from '../../protocol/index.ts'
import { CLUSTER } from '../../store/index.ts'
import { accessDifferencesOfRollback } from '../access/compareAccess.ts'
import {
  awaitElection,
  hasController,
  readReplicas,
  readReplicatedEnd
} from '../live/controller.ts'
import type { Master, Masters } from '../live/masters.ts'
import { rename, unregister } from '../live/rename.ts'
import {
  type CutoverRecord,
  cutoverOf,
  isExposed,
  REPLACED_ID,
  recordExposed,
  recordRollback,
  updateHasPolicies
} from '../live/state.ts'
import { FORCE_HINT } from '../live/stepRun.ts'
import { all, change, NO_PERMISSION } from '../live/takeOver.ts'
import { namesText } from '../verify/findings.ts'
import type { StepProgress } from '../verify/verifyCopy.ts'
import {
  assertConsumersContinue,
  RunningConsumersError,
  returnLocks,
  unknownGroups
} from './consumers.ts'
import { DataReturn } from './dataReturn.ts'
import { ExpiredMessages } from './expiredMessages.ts'
import { returnUsers } from './usersReturn.ts'

const MASTER_ID = '0'
/** Requests are held after a round of this duration, ms, or when rounds no longer get shorter. */
const SHORT_ROUND_MS = 200
const STEADY_ROUNDS = 3
/** A round counts as shorter below this part of the shortest one. */
const SHORTER = 0.9
/** Sends would time out during a round of more than this duration, ms, and so many messages. */
const LONG_ROUND_MS = 2_000
const LONG_ROUND_MESSAGES = 1_000
const POLL_MS = 500

/** The progress of a rollback that has asked for consumers to stop, which should be brief. */
class Interrupted {
  /** By the address and boot time of the broker that has the data. */
  readonly data = new Map<string, DataReturn>()
}

/** Rejects on any failure. `settleRollback` then undoes or completes it. */
export async function rollBack(
  term: LeaderTerm,
  broker: MigrationContext,
  masters: Masters,
  progress: StepProgress,
  isForced: boolean
): Promise<void> {
  const { store, logger, auth } = broker
  const { clock } = broker.platform
  if (rollbackOf(store)?.stage === 'done') return
  const cutover = cutoverOf(store)
  if (cutover === null)
    throw new Error(
      'a version before 0.3.0 made this cutover, and recorded too little: use exportStore'
    )
  assertReturnable(broker)
  term.throwIfEnded()
  const timeMs = Math.round(clock.wallMs())
  const raftTerm = store.raft.status().term
  // The next leader starts over, and a former one must not overwrite what it sends. `term` itself
  // ends when requests are held.
  const leading = (): LeaderTerm => {
    if (broker.term !== term && store.raft.status().term !== raftTerm) throw term.notLeader()
    broker.term.throwIfEnded()
    return broker.term
  }
  const found = await findMaster(masters, cutover)
  const master = { ...found, broker: found.broker.guardedBy(leading) }
  const { address } = master.broker
  const expired = new ExpiredMessages(store, master.broker, cutover)
  /** Resolves to the notes for the report. */
  const checkExpired = async (): Promise<string[]> => {
    const text = await expired.describe()
    if (text === null) return []
    if (!isForced) throw new Error(`the ${text}, so RocketMQ would not get them${FORCE_HINT}`)
    return [`The ${text}, and were not returned`]
  }
  let expiredNotes = await checkExpired()
  const differences = await accessDifferencesOfRollback(broker, master.broker).catch(
    (error: unknown) => [`the clients' access cannot be compared: ${reasonOf(error)}`]
  )
  if (differences.length > 0 && !isForced) throw new Error(namesText(differences) + FORCE_HINT)
  const instanceOf = async (): Promise<string> => `${address} ${await master.broker.bootTime()}`
  const instance = await instanceOf()
  const data =
    term.find(Interrupted)?.data.get(instance) ??
    new DataReturn(broker, master, cutover, await master.broker.shared())
  const interrupted = term.hold(new Interrupted())
  let returnedUsers = ''
  const prepare = async (): Promise<void> => {
    assertReturnable(broker)
    expiredNotes = await checkExpired()
    assertConsumersContinue(broker, master, topic => data.hasLowerOffsets(topic))
    const users = JSON.stringify(
      auth.users('').map(user => [user, auth.acl(`User:${user.username}`)])
    )
    if (users === returnedUsers) return
    for (const each of addressesOf(cutover))
      await returnUsers(broker, masters.at(each).guardedBy(leading))
    returnedUsers = users
  }

  await updateHasPolicies(term, store, master.settings)
  await term.execute(recordExposed(true), CLUSTER)
  await expose(master, cutover)
  // A client learns the route within one period, and sends a heartbeat within the next.
  const knownMs = clock.monotonicMs() + 2 * broker.config.settings.shutdownGraceMs
  await data.begin(progress)
  try {
    await catchUp(broker, () => data.copyQueues())
    while (clock.monotonicMs() < knownMs && (await unknownGroups(broker, master.broker)).length) {
      progress("waiting until RocketMQ has the consumers' heartbeats")
      await pause(clock, POLL_MS)
      await data.copyQueues()
    }
    await prepare()
  } catch (error) {
    if (error instanceof RunningConsumersError) interrupted.data.set(instance, data)
    throw error
  }
  if ((await instanceOf()) !== instance) throw new Error(`${address} was restarted: try again`)
  const unknown = await unknownGroups(broker, master.broker)
  await catchUp(broker, () => data.copyMost())

  progress('requests are held, and the last messages are sent')
  const heldFromMs = clock.wallMs()
  await term.execute(recordRollback({ stage: 'sending' }), CLUSTER)
  // Writes that were accepted before that took effect are applied after this.
  await Promise.all([store.offsets.awaitApplied(), leading().barrier(CLUSTER)])
  const sent = await data.finish()
  // A consumer may have connected in the meantime, or a topic may have been created.
  await prepare()
  if (!(await masters.leads(found.broker)))
    throw new Error(`${address} is no longer the leader of its group`)
  // Last, because RocketMQ 5 turns the retries of a group with locks into dead letters.
  await returnLocks(broker, master.broker)
  const warning = `These groups may pause until their first heartbeat to RocketMQ: ${namesText(unknown)}`
  const notes = [...expiredNotes, ...sent.notes, ...(unknown.length > 0 ? [warning] : [])]
  if (differences.length > 0) notes.push(namesText(differences))
  const report = { ...sent, notes, timeMs, durationMs: Math.round(clock.wallMs() - timeMs) }
  await Promise.all([
    leading().execute(recordExposed(false), CLUSTER),
    leading().execute(recordRollback({ stage: 'switching', report, heldFromMs }), CLUSTER)
  ])
  await switchOver(leading(), broker, masters)
  logger.info('This group was rolled back to RocketMQ', {
    master: address,
    messages: report.messages,
    clientsWaitedMs: Math.round(clock.wallMs() - heldFromMs)
  })
  const seconds = broker.config.settings.shutdownGraceMs / 1000
  progress(`RocketMQ serves; clients move to it, which takes ${seconds} s`)
  await settleRollback(leading(), broker, masters)
}

/** Repeats a round, which resolves to its number of messages, until the next one will be short. */
async function catchUp(
  { platform }: MigrationContext,
  round: () => Promise<number>
): Promise<void> {
  const { clock } = platform
  for (let [shortestMs, steady] = [Number.POSITIVE_INFINITY, 0]; ; ) {
    const beganMs = clock.monotonicMs()
    const messages = await round()
    const tookMs = clock.monotonicMs() - beganMs
    if (tookMs <= SHORT_ROUND_MS) return
    steady = tookMs < SHORTER * shortestMs ? 0 : steady + 1
    shortestMs = Math.min(shortestMs, tookMs)
    if (steady < STEADY_ROUNDS) continue
    if (tookMs <= LONG_ROUND_MS || messages <= LONG_ROUND_MESSAGES) return
    if (steady < 2 * STEADY_ROUNDS) continue
    throw new Error(
      `messages arrive as fast as RocketMQ takes them back, ${Math.round((1000 * messages) / tookMs)} per second: slow the producers down, and try again`
    )
  }
}

/** Makes a broker store what it is sent. RocketMQ 5 delivers its timers only with a master's id. */
async function expose(master: Master, { original }: CutoverRecord): Promise<void> {
  const { broker, settings } = master
  const brokerRole = original.settings['brokerRole']!
  // Setting brokerPermission makes it register immediately.
  await broker.configure({
    brokerPermission: NO_PERMISSION,
    ...(isRetired(master) ? { brokerId: MASTER_ID, brokerRole } : {})
  })
  const isWaiting = hasController(settings) && settings.get('allAckInSyncStateSet') === 'true'
  if (isWaiting && (await readReplicatedEnd(broker)) === null)
    throw new Error(
      `${broker.address} would wait for a slave that is not connected: set its allAckInSyncStateSet to false with RocketMQ's mqadmin updateBrokerConfig`
    )
}

/**
 * Returns the settings with which a broker serves under its own name. `current` are its present
 * ones.
 */
function servingSettings(
  { original }: CutoverRecord,
  address: string,
  current: ReadonlyMap<string, string>
): Record<string, string> & { brokerName: string; brokerPermission: string } {
  const {
    brokerName = '',
    brokerPermission = '',
    brokerId = '',
    brokerRole = ''
  } = original.settings
  const { slaveReadEnable = '', transactionTimeOut = '' } = original.settings
  return {
    brokerName: original.names[address] ?? brokerName,
    brokerPermission,
    // After an election, DLedger or the controller has assigned the roles.
    ...(current.get('brokerId') === REPLACED_ID ? { brokerId, brokerRole } : {}),
    ...(address === original.master ? { slaveReadEnable, transactionTimeOut } : {})
  }
}

/** Puts RocketMQ's master in this leader's place in the routes, and releases the held requests. */
async function switchOver(
  term: LeaderTerm,
  broker: MigrationContext,
  masters: Masters
): Promise<void> {
  const state = rollbackOf(broker.store)
  if (state?.stage !== 'switching' || state.serves) return
  const master = masters.at(state.report.master)
  const settings = servingSettings(
    cutoverOf(broker.store)!,
    master.address,
    await master.settings()
  )
  term.throwIfEnded()
  await broker.registration.cede()
  // Name and permission change at once, or the queues would leave the routes in between.
  await master.configure(settings)
  // An earlier leader may have begun the switch, so this is not a monotonic time.
  const nowMs = broker.platform.clock.wallMs()
  const heldMs = Math.max(0, Math.round(nowMs - (state.heldFromMs ?? nowMs)))
  await term.execute(
    recordRollback({ ...state, report: { ...state.report, heldMs }, serves: true }),
    CLUSTER
  )
}

/** Returns the group to service if its rollback has not sent everything. */
export async function resumeService(term: LeaderTerm, { store }: MigrationContext): Promise<void> {
  if (rollbackOf(store)?.stage !== 'sending') return
  await term.execute(recordExposed(true), CLUSTER)
  await term.execute(recordRollback(null), CLUSTER)
}

/** Completes a rollback that has sent everything, and undoes any other. */
export async function settleRollback(
  term: LeaderTerm,
  broker: MigrationContext,
  masters: Masters
): Promise<void> {
  const { store, config } = broker
  const { clock } = broker.platform
  // RocketMQ may be down, which must not keep this group out of service.
  await resumeService(term, broker)
  await switchOver(term, broker, masters)
  const state = rollbackOf(store)
  if (state === null && isExposed(store)) await hide(term, broker, masters)
  if (state?.stage !== 'switching') return
  const movedMs = clock.monotonicMs() + config.settings.shutdownGraceMs
  const cutover = cutoverOf(store)!
  const master = masters.at(state.report.master)
  const current = await master.settings()
  const { brokerName, brokerPermission } = servingSettings(cutover, master.address, current)
  await unregister(broker, new Map([...current, ['brokerName', brokerName + REPLACED_SUFFIX]]))
  // RocketMQ's name servers have dropped its heartbeat along with that name.
  await master.configure({ brokerPermission })
  // The controller considers renamed brokers dead. It must not elect one of the slaves, which have
  // not copied the topics and offsets of the rollback.
  if (cutover.hasController) await awaitElection(current, each => masters.at(each), clock)
  await all(
    addressesOf(cutover).map(async address => {
      const remote = masters.at(address)
      const settings = servingSettings(cutover, address, await remote.settings())
      await rename(broker, remote, settings.brokerName)
      await change(remote, settings)
    })
  )
  while (term.isActive && clock.monotonicMs() < movedMs) await pause(clock, POLL_MS)
  await term.execute(recordRollback({ ...state, stage: 'done' }), CLUSTER)
}

/** Gives RocketMQ's brokers the settings that the cutover has left. */
async function hide(
  term: LeaderTerm,
  { store }: MigrationContext,
  masters: Masters
): Promise<void> {
  const cutover = cutoverOf(store)!
  await all(
    addressesOf(cutover).map(async address => {
      const remote = masters.at(address).guardedBy(() => term.throwIfEnded())
      const id = (await remote.settings()).get('brokerId')
      // A broker that was restarted or elected has a role of its own.
      const wasRetired =
        id === REPLACED_ID ||
        (id === MASTER_ID &&
          address === cutover.original.master &&
          (await remote.bootTime()) === cutover.bootTime)
      await change(remote, {
        brokerPermission: NO_PERMISSION,
        ...(wasRetired ? { brokerId: REPLACED_ID, brokerRole: 'SLAVE' } : {})
      })
    })
  )
  await term.execute(recordExposed(false), CLUSTER)
}

/** Returns the message of a failed rollback, which says who serves the clients now. */
export function failureText({ store }: MigrationContext, master: string, reason: string): string {
  const state = rollbackOf(store)
  if (state === null || state.stage === 'sending')
    return `the rollback to ${master} has failed, and this group still serves the clients: ${reason}`
  const who = state.serves
    ? 'serves the clients, but not all RocketMQ brokers have their settings back'
    : 'has all data, but nobody serves the clients until it has its settings back'
  return `${state.report.master} ${who}, which this group retries: ${reason}`
}

function addressesOf({ original }: CutoverRecord): string[] {
  return [original.master, ...Object.keys(original.names)]
}

/** Whether a broker has the role and id that the cutover gave it. */
function isRetired({ settings }: Master): boolean {
  return settings.get('brokerId') === REPLACED_ID
}

/** Throws if the rollback would lose or corrupt something. */
function assertReturnable({ store }: MigrationContext): void {
  const { tables } = store
  const special = [...tables.topics.values()]
    .filter(topic => !['ordinary', 'internal'].includes(topicKindOf(topic)))
    .map(topic => `${topic.topicName} (${topicKindOf(topic)})`)
  if (special.length > 0)
    throw new Error(
      `only ordinary topics can be rolled back: drain and delete ${namesText(special)}. A single master can get them with exportStore instead`
    )
  if (tables.light.count > 0)
    throw new Error(
      `${tables.light.count} light message queues cannot be rolled back: drain and delete them. A single master can get them with exportStore instead`
    )
  if (jobCount(tables) > 0)
    throw new Error('RocketMQ has no recurring jobs: remove them with mqadmin removeRepeatingJob')
}

/** Returns the RocketMQ broker that can accept writes. Rejects unless all of them are running. */
async function findMaster(masters: Masters, cutover: CutoverRecord): Promise<Master> {
  const { original, bootTime } = cutover
  for (const address of addressesOf(cutover))
    await masters
      .at(address)
      .settings()
      .catch((error: unknown) => {
        throw new Error(`all RocketMQ brokers must be running: ${reasonOf(error)}`)
      })
  if (cutover.hasController) {
    const replaced = masters.at(original.master)
    if ((await replaced.bootTime()) !== bootTime)
      throw new Error(
        `${replaced.address} was restarted, and accepts no writes under another name in controller mode: use exportStore`
      )
    const named = new Map([...(await replaced.settings()), ...Object.entries(original.settings)])
    await readReplicas(named, address => masters.at(address))
  }
  const master = await masters.locate()
  const { broker, settings, member } = master
  if (settings.get('brokerRole') !== 'SLAVE') return master
  if (member !== null && !isRetired(master))
    throw new Error(`${broker.address} was elected, but does not accept writes yet: try again`)
  if (member === null && (await broker.bootTime()) !== bootTime)
    throw new Error(
      `${broker.address} was restarted as a slave, so it would deliver no delayed messages: set brokerId=0 and brokerRole=${original.settings['brokerRole']} in its file, change nothing else, and restart it`
    )
  return master
}
