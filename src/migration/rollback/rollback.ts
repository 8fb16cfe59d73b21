/**
 * The rollback, in which the RocketMQ brokers that this group has replaced take over again:
 *
 *   sending: the group leaves the routes and rejects clients; RocketMQ accepts writes under its
 *       │    other name, and gets what was stored since the cutover. A failure undoes this stage
 *   switching: RocketMQ's brokers get their original settings. A failure is retried
 *       │
 *   done: the group stays out of service
 */
import type { LeaderTerm } from '../../broker/index.ts'
import { type ClusterContext, jobCount } from '../../broker/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { TopicPerm, topicKindOf } from '../../protocol/index.ts'
import {
  awaitElection,
  hasController,
  readReplicas,
  readReplicatedEnd
} from '../live/controller.ts'
import type { Master, Masters } from '../live/masters.ts'
import { rename } from '../live/rename.ts'
import {
  type CutoverRecord,
  cutoverOf,
  isExposed,
  REPLACED_ID,
  recordExposed,
  recordRollback,
  rollbackOf
} from '../live/state.ts'
import { all, change, NO_PERMISSION } from '../live/takeOver.ts'
import { namesText } from '../verify/findings.ts'
import type { StepProgress } from '../verify/verifyCopy.ts'
import { returnData } from './dataReturn.ts'
import { returnUsers } from './usersReturn.ts'

/** Rejects on any failure. `settleRollback` then undoes or completes it. */
export async function rollBack(
  term: LeaderTerm,
  broker: ClusterContext,
  masters: Masters,
  progress: StepProgress
): Promise<void> {
  const { store, logger } = broker
  if (rollbackOf(store)?.stage === 'done') return
  const cutover = cutoverOf(store)
  if (cutover === null)
    throw new Error('version 0.2.0 made this cutover, and recorded too little: use exportStore')
  assertReturnable(broker)
  const assertLeader = (): void => term.throwIfEnded()
  // The next leader starts over, and a former one must not overwrite what it sends.
  const found = await findMaster(masters, cutover)
  const master = { ...found, broker: found.broker.guardedBy(assertLeader) }

  progress('the group leaves the routes')
  await term.execute(recordRollback({ stage: 'sending' }))
  // Sends that were accepted before that took effect are applied after this.
  await term.barrier()
  // A consumer may have connected in the meantime, or a topic may have been created.
  assertReturnable(broker)
  // Producers do not send to a broker without write permission, but it accepts their messages.
  await master.broker.configure({
    brokerPermission: String(TopicPerm.read),
    ...(isRetired(master) ? { brokerRole: cutover.original.settings['brokerRole']! } : {})
  })
  const isWaiting = master.settings.get('allAckInSyncStateSet') === 'true'
  if (
    hasController(master.settings) &&
    isWaiting &&
    (await readReplicatedEnd(master.broker)) === null
  )
    throw new Error(
      `${master.broker.address} would wait for a slave that is not connected: set its allAckInSyncStateSet to false with RocketMQ's mqadmin updateBrokerConfig`
    )
  for (const address of addressesOf(cutover))
    await returnUsers(broker, masters.at(address).guardedBy(assertLeader))
  const report = await returnData(broker, master, cutover, progress)
  if (!(await masters.leads(found.broker)))
    throw new Error(`${master.broker.address} is no longer the leader of its group`)

  progress("RocketMQ's brokers get their settings back")
  await term.execute(recordRollback({ stage: 'switching', report }))
  await settleRollback(term, broker, masters)
  logger.info('This group was rolled back to RocketMQ', {
    master: report.master,
    messages: report.messages
  })
}

/** Completes a rollback that has sent everything, and undoes any other. */
export async function settleRollback(
  term: LeaderTerm,
  broker: ClusterContext,
  masters: Masters
): Promise<void> {
  const { store } = broker
  const state = rollbackOf(store)
  if (state?.stage === 'sending') {
    // RocketMQ may be down, which must not keep this group out of service.
    await term.execute(recordExposed(true))
    await term.execute(recordRollback(null))
  }
  if (isExposed(store)) await hide(term, broker, masters)
  if (state?.stage !== 'switching') return
  const { master: address, settings, names } = cutoverOf(store)!.original
  const { brokerName = '', brokerPermission = '', brokerId = '', brokerRole = '' } = settings
  const { slaveReadEnable = '', transactionTimeOut = '' } = settings
  const members = Object.entries({ ...names, [address]: brokerName })
  const restore = async ([member, name]: readonly [string, string]): Promise<void> => {
    const remote = masters.at(member)
    await rename(broker, remote, name)
    // After an election, DLedger or the controller has assigned the roles.
    const hasOwnRole = (await remote.settings()).get('brokerId') !== REPLACED_ID
    await change(remote, {
      ...(hasOwnRole ? {} : { brokerId, brokerRole }),
      ...(member === address ? { slaveReadEnable, transactionTimeOut } : {}),
      brokerPermission
    })
  }
  if (cutoverOf(store)!.hasController) {
    // The controller considers renamed brokers dead. It must not elect one of the slaves, which
    // have not copied the topics and offsets of the rollback.
    await restore([address, brokerName])
    const restored = await masters.at(address).settings()
    await awaitElection(restored, each => masters.at(each), broker.platform.clock)
  }
  await all(members.map(restore))
  await term.execute(recordRollback({ ...state, stage: 'done' }))
}

/** Removes RocketMQ's brokers from the routes again: consumers would get their messages twice. */
async function hide(term: LeaderTerm, { store }: ClusterContext, masters: Masters): Promise<void> {
  await all(
    addressesOf(cutoverOf(store)!).map(async address => {
      const remote = masters.at(address)
      const hasOwnRole = (await remote.settings()).get('brokerId') !== REPLACED_ID
      await change(remote, {
        brokerPermission: NO_PERMISSION,
        ...(hasOwnRole ? {} : { brokerRole: 'SLAVE' })
      })
    })
  )
  await term.execute(recordExposed(false))
}

function addressesOf({ original }: CutoverRecord): string[] {
  return [original.master, ...Object.keys(original.names)]
}

/** Whether a broker has the role and id that the cutover gave it. */
function isRetired({ settings }: Master): boolean {
  return settings.get('brokerId') === REPLACED_ID
}

/** Throws if the rollback would lose or corrupt something. */
function assertReturnable({ store, consumers }: ClusterContext): void {
  const { tables } = store
  const connected = consumers.groups().filter(({ members }) => members.size > 0)
  if (connected.length > 0)
    throw new Error(
      `stop the consumers first: they would continue at their offsets in this group, and could skip messages where RocketMQ's differ. Connected groups: ${namesText(connected.map(({ name }) => name))}`
    )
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
