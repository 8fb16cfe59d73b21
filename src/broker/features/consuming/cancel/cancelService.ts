import { groupNeed, mayUseMessage, topicNeed } from '../../../../access/index.ts'
import {
  type CancelList,
  GET,
  missing,
  offsetIdOf,
  type RemotingCommand,
  type RequestOf,
  ResponseCode,
  response,
  responseTo,
  retryTopic,
  SUB,
  SystemTopic,
  UPDATE,
  WaitingList
} from '../../../../protocol/index.ts'
import { hiddenReason, subjectOf } from '../../../../store/index.ts'
import { clientOf } from '../../../core/caller.ts'
import type { Feature } from '../../../core/feature.ts'
import { type Caller, catching, type Handlers } from '../../../core/handler.ts'
import { wasCancelled } from '../../sending/deduplication/markers.ts'
import { pinLog } from '../../sending/deduplication/pinLog.ts'
import type { JobSends } from '../../sending/deduplication/sendJob.ts'
import { mayHaveMoved, type TimerService } from '../../sending/timers/index.ts'
import type { DeliveryContext } from '../delivery/context.ts'
import { CancelMarks, getReadOffsets, type Outcome, TooManyMarksError } from './cancelMarks.ts'
import {
  assertUnambiguous,
  COPIES_MAX,
  type Copy,
  consumersOf,
  findAll,
  findCopies,
  findRetried,
  findWaiting,
  groupsOf,
  isAwaitingDelivery,
  isPassed,
  type Selection,
  TooManyCopiesError,
  timerOf
} from './copies.ts'
import { discardDeadLetters, queuedCopyOf } from './discard.ts'
import { type Page, pageOfDeduplicationKey, pageOfKey } from './selections.ts'
import { UniqueSends } from './uniqueSends.ts'
import { WaitingCopies } from './waitingCopies.ts'

const MS_PER_HOUR = 3_600_000
/** A message's outcome is the last in this list that any of its copies has. */
const OUTCOMES: readonly Outcome[] = ['cancelled', 'uncertain', 'tooLate']

const REASONS: Readonly<Record<Outcome, string>> = {
  cancelled: '',
  uncertain: 'it is no longer delivered, but a consumer may already have it',
  tooLate: 'a consumer has begun it, or has fetched it and cannot give it back'
}

type Selecting = RequestOf<'LIST_WAITING_MESSAGES' | 'CANCEL_MESSAGES' | 'DELIVER_NOW'>

/**
 * Cancels pending messages, or delivers them early. Each such change is one entry, which no
 * delivery overlaps.
 */
export class CancelService implements Feature<DeliveryContext> {
  readonly #broker: DeliveryContext
  readonly #waiting: WaitingCopies
  readonly #marks: CancelMarks
  readonly #unique: UniqueSends

  constructor(broker: DeliveryContext, timers: TimerService, jobs: JobSends) {
    this.#broker = broker
    this.#marks = new CancelMarks(broker)
    this.#waiting = new WaitingCopies(broker, timers, this.#marks)
    this.#unique = new UniqueSends(broker, jobs, timers, this.#marks)
  }

  lead(): void {
    this.#marks.onBecameLeader()
  }

  /** Hides a stored message from the readers of its queue. Rejects like `CancelMarks.hide`. */
  hide(stored: Buffer): Promise<void> {
    return this.#marks.hide([queuedCopyOf(stored)])
  }

  handlers(): Handlers<DeliveryContext> {
    const tooMany = (error: unknown) =>
      (error instanceof TooManyCopiesError || error instanceof TooManyMarksError) &&
      response(ResponseCode.ILLEGAL_OPERATION, error.message)
    return {
      ...catching(tooMany, {
        LIST_WAITING_MESSAGES: (request, caller) => this.#list(request, caller),
        CANCEL_MESSAGES: (request, caller) => this.#cancel(request, caller),
        CHANGE_RETRY: (request, caller) => this.#changeRetry(request, caller),
        DELIVER_NOW: (request, caller) => this.#deliverNow(request, caller),
        DISCARD_DEAD_LETTERS: (request, caller) =>
          discardDeadLetters(request, clientOf(request, caller), this.#broker, this.#marks)
      }),
      ...this.#unique.handler,
      ...getReadOffsets
    }
  }

  /** Resolves to what a request selects. A key is one selection, unless `after` is not null. */
  async #page({ header }: Selecting, after: string | null): Promise<Page> {
    const { store } = this.#broker
    const { topic, key = null, deduplicationKey = null } = header
    if (key !== null && after !== null) return await pageOfKey(store, topic, key, after)
    if (key !== null) return { selections: [{ topic, key, isId: false }], next: '' }
    // Earlier uses of the key that have begun would make every cancellation too late.
    const isOpen = (selection: Selection): Promise<boolean> => this.#mayStillBegin(selection)
    if (deduplicationKey !== null)
      return await pageOfDeduplicationKey(store, topic, deduplicationKey, after ?? '', isOpen)
    const id = header.messageId ?? missing(header, 'messageId')
    return { selections: [{ topic, key: id, isId: true }], next: '' }
  }

  /** Resolves to the selections of a request that has no pages. */
  async #selections(request: Selecting): Promise<Selection[]> {
    const all: Selection[] = []
    for (let after: string | null = null; after !== ''; ) {
      const { selections, next }: Page = await this.#page(request, after)
      if (all.push(...selections) > COPIES_MAX)
        throw new TooManyCopiesError('too many messages have the deduplication key: use their ids')
      after = next
    }
    return all
  }

  /** Resolves to whether a selected message waits, or any group may not have begun it. */
  async #mayStillBegin(selection: Selection): Promise<boolean> {
    const { store, modes } = this.#broker
    const { topic } = selection
    // In the order in which a message moves, so that it cannot slip through.
    for (const where of [SystemTopic.SCHEDULE, SystemTopic.TIMER])
      if ((await findWaiting(store, where, selection)).length > 0) return true
    const queued = await findCopies(store, topic, selection)
    const groups = groupsOf(this.#broker, topic)
    for (const group of groups) {
      const copies = [...queued, ...(await findRetried(store, selection, group))]
      const messages = copies.filter(copy => !isPassed(store, copy, group)).map(each => each.stored)
      if (messages.length === 0) continue
      const begun = await modes.forGroup(topic, group).hasBegun(topic, group, messages, false)
      if (begun.some(each => each !== true)) return true
    }
    return groups.length === 0 && queued.length > 0
  }

  async #list(
    request: RequestOf<'LIST_WAITING_MESSAGES'>,
    caller: Caller
  ): Promise<RemotingCommand> {
    const { store, gate } = this.#broker
    const sender = clientOf(request, caller)
    const selections = await this.#selections(request)
    /** The last copy of each message and group. */
    const last = new Map<string, Copy>()
    for (const where of [SystemTopic.SCHEDULE, SystemTopic.TIMER])
      for (const copy of await findAll(store, where, selections)) {
        const maySee =
          copy.group === ''
            ? mayUseMessage(gate, sender, 'see', copy.topic, copy.stored.properties)
            : gate.allows(sender, groupNeed(copy.group, [...SUB, ...GET]))
        if (!maySee) continue
        const name = nameOf(copy)
        if (copy.physicalOffset > (last.get(name)?.physicalOffset ?? -1)) last.set(name, copy)
      }
    const result = WaitingList.of()
    for (const copy of last.values()) {
      const isWaiting = await isAwaitingDelivery(store, copy)
      if (!isWaiting && !(await wasCancelled(store, copy))) continue
      const { messageId, group, stored } = copy
      const { topic, queueId, queueOffset, reconsumeTimes } = stored
      const unit =
        topic === SystemTopic.TIMER ? null : await store.lookups.unit(topic, queueId, queueOffset)
      result.messages.push({
        messageId,
        group,
        dueAtMs: unit?.tagsCode ?? (timerOf(copy).dueMs || 0),
        reconsumeTimes,
        offsetMessageId: offsetIdOf(stored),
        isCancelled: !isWaiting
      })
    }
    return responseTo(request, {}, result)
  }

  /** Returns a filter for the copies that the sender may end. It may audit the first denial. */
  #mayEnd(request: RemotingCommand, caller: Caller, audits = true): (copy: Copy) => boolean {
    const { gate } = this.#broker
    const sender = clientOf(request, caller)
    let isAudited = false
    return ({ group, topic, stored }) => {
      const need = group === '' ? topicNeed(topic, UPDATE) : groupNeed(group, [...SUB, ...UPDATE])
      const mayEnd =
        group === ''
          ? mayUseMessage(gate, sender, 'change', topic, stored.properties)
          : gate.allows(sender, need)
      if (!mayEnd && audits && !isAudited)
        isAudited = gate.checkPermissions(sender, [need]) !== null
      return mayEnd
    }
  }

  async #cancel(request: RequestOf<'CANCEL_MESSAGES'>, caller: Caller): Promise<RemotingCommand> {
    const mayEnd = this.#mayEnd(request, caller)
    const { topic, key = null, deduplicationKey = null, isPaged, after = null } = request.header
    const isById = key === null && deduplicationKey === null
    const cancel = async ({ selections, next }: Page): Promise<RemotingCommand> => {
      const messages = await this.#cancelAll(topic, selections, mayEnd, isById)
      return responseTo(request, {}, { messages, next })
    }
    if (isPaged !== true)
      return await cancel({ selections: await this.#selections(request), next: '' })
    try {
      return await cancel(await this.#page(request, after))
    } catch (error) {
      if (!(error instanceof TooManyCopiesError) || key === null || after !== null) throw error
      return await cancel(await this.#page(request, ''))
    }
  }

  /** Follows the path of each message: delay levels, timer messages, its queue, retry topics. */
  async #cancelAll(
    topic: string,
    selections: readonly Selection[],
    mayEnd: (copy: Copy) => boolean,
    isById: boolean
  ): Promise<CancelList['messages']> {
    const { store } = this.#broker
    await this.#moveReturned(topic, selections, mayEnd)
    let queued: Copy[] = []
    const { copies, ended } = await this.#waiting.cancel(selections, mayEnd, async found => {
      if (!isById) return
      const waiting: Copy[] = []
      for (const copy of found)
        if (copy.group === '' && (await isAwaitingDelivery(store, copy))) waiting.push(copy)
      queued = await findAll(store, topic, selections, mayEnd)
      assertUnambiguous([...waiting, ...queued])
    })
    // A waiting copy may have reached its queue meanwhile.
    if (!isById || copies.length > 0) queued = await findAll(store, topic, selections, mayEnd)
    await this.#keepRecords([...copies, ...queued])
    const outcomes = queued.length === 0 ? [] : await this.#marks.cancel(topic, queued)
    const results = new Map<string, CancelList['messages'][number]>()
    const add = (copy: Copy, outcome: Outcome): void => {
      const { messageId, group } = copy
      const before = results.get(nameOf(copy))?.outcome ?? outcome
      if (OUTCOMES.indexOf(outcome) < OUTCOMES.indexOf(before)) return
      const obstacle = outcome === 'tooLate' ? this.#marks.obstacleOf(copy) : null
      results.set(nameOf(copy), { messageId, group, outcome, reason: obstacle ?? REASONS[outcome] })
    }
    // The group that has a moved message reports it.
    const moved = copies.filter(
      copy => copy.stored.topic === SystemTopic.TIMER && mayHaveMoved(store, timerOf(copy).dueMs)
    )
    const continued = new Set([...queued, ...moved].map(({ messageId }) => messageId))
    // An earlier attempt of this request may have cancelled them.
    for (const copy of copies)
      if (ended.has(copy) || (await wasCancelled(store, copy))) add(copy, 'cancelled')
      else if (copy.group === '' && !continued.has(copy.messageId)) add(copy, 'tooLate')
    if (queued.length === 0 && copies.length > 0 && copies.every(({ group }) => group === ''))
      return [...results.values()]
    const groups = consumersOf(store, topic)
    const isOpen = (copy: Copy): boolean => !results.has(nameOf(copy)) && mayEnd(copy)
    if (queued.length === 0 || outcomes.some(outcome => outcome !== 'cancelled'))
      for (const group of groups)
        for (const [copy, outcome] of await this.#cancelQueuedRetries(group, selections, isOpen))
          add(copy, outcome)
    const open: Copy[] = []
    for (const [at, copy] of queued.entries()) {
      const stopped = [...results.values()]
        .filter(({ messageId, group }) => messageId === copy.messageId && group !== '')
        .map(({ group }) => group)
      // Its first delivery does not count if it failed in all groups, and all retries are stopped.
      const isStopped = stopped.length > 0 && groups.every(group => stopped.includes(group))
      if (!isStopped) add(copy, outcomes[at]!)
      else if (!stopped.every(group => isPassed(store, copy, group))) open.push(copy)
    }
    // A consumer that restarts at its group's offset would receive the failed deliveries again.
    if (!store.tables.compacted.has(topic)) await this.#marks.hide(open)
    else for (const copy of open) add(copy, 'uncertain')
    for (const group of new Set([...results.values()].map(({ group }) => group))) {
      if (group === '') continue
      const failed = await findAll(store, retryTopic(group), selections)
      await this.#marks.hide(
        failed.filter(copy => results.has(nameOf(copy)) && !isPassed(store, copy, group))
      )
    }
    return [...results.values()]
  }

  /** Turns the chosen jobs that wait in their queues into retries, which belong to one group. */
  async #moveReturned(
    topic: string,
    selections: readonly Selection[],
    isChosen: (copy: Copy) => boolean
  ): Promise<void> {
    const { store, modes } = this.#broker
    const { pops } = store.tables
    for (const group of pops.count === 0 ? [] : consumersOf(store, topic))
      for (const where of [topic, retryTopic(group)]) {
        const queues = store.queues
          .queueIds(where)
          .map(queueId => ({ group, topic: where, queueId }))
        if (queues.every(queue => pops.returned(queue).size === 0)) continue
        const copies = await findAll(store, where, selections, copy => isChosen({ ...copy, group }))
        await modes.workerLeases.moveToRetries(
          group,
          copies.map(({ stored }) => stored)
        )
      }
  }

  /** Cancels what waits in a group's retry topic. */
  async #cancelQueuedRetries(
    group: string,
    selections: readonly Selection[],
    isChosen: (copy: Copy) => boolean
  ): Promise<[Copy, Outcome][]> {
    const { store } = this.#broker
    const topic = retryTopic(group)
    if (store.queues.queueIds(topic).length === 0) return []
    // An earlier attempt of this request may have cancelled them.
    const waits = (copy: Copy): boolean =>
      !isPassed(store, copy, group) ||
      hiddenReason(store.tables, subjectOf(copy.stored)) === 'cancelled'
    const copies = await findAll(store, topic, selections, copy => waits(copy) && isChosen(copy))
    const outcomes = copies.length === 0 ? [] : await this.#marks.cancel(topic, copies)
    return copies
      .map((copy, at): [Copy, Outcome] => [copy, outcomes[at]!])
      .filter(([, outcome]) => outcome !== 'tooLate')
  }

  /**
   * Retains copies and their markers in the log, so that a retried request gets the same response.
   */
  async #keepRecords(copies: readonly Copy[]): Promise<void> {
    const { store, term, config } = this.#broker
    const forMs = config.values.cancelReservedTime * MS_PER_HOUR
    if (copies.length === 0 || forMs === 0) return
    const position = Math.min(...copies.map(copy => copy.physicalOffset))
    await pinLog(term, store, { topic: copies[0]!.topic }, position, forMs)
  }

  async #deliverNow(request: RequestOf<'DELIVER_NOW'>, caller: Caller): Promise<RemotingCommand> {
    const { logger } = this.#broker
    const mayEnd = this.#mayEnd(request, caller)
    // This one is asked for each group of the topic, even if the group has no retry.
    const mayRetry = this.#mayEnd(request, caller, false)
    let ended = 0
    for (const selection of await this.#selections(request))
      ended += await this.#deliver(selection, mayEnd, mayRetry)
    const { topic } = request.header
    if (ended > 0) logger.info('Messages delivered early', { topic, ended, by: caller.address })
    return responseTo(request, { changed: ended > 0 })
  }

  /** Delivers the chosen copies that are pending. Resolves to their number. */
  async #deliver(
    selection: Selection,
    isChosen: (copy: Copy) => boolean,
    mayRetry = isChosen
  ): Promise<number> {
    const { store, consumers, modes } = this.#broker
    const { topic } = selection
    const withoutOffsets = modes.all.flatMap(mode => mode.subQueues?.groupsOf(topic) ?? [])
    const connected = consumers.groupsOfTopic(topic)
    const groups = new Set([...consumersOf(store, topic), ...connected, ...withoutOffsets])
    let ended = 0
    // Retries in place come first, or a message that is delivered here could be retried too.
    const originals = await findCopies(store, topic, selection)
    // A group may retry the messages of its retry topics in place, like the originals.
    for (const group of groups)
      for (const copy of [...originals, ...(await findRetried(store, selection, group))])
        if (
          mayRetry({ ...copy, group }) &&
          (await modes.forGroup(topic, group).blockingRetries?.retryNow(topic, group, copy.stored))
        )
          ended += 1
    return ended + (await this.#waiting.deliver(selection, isChosen))
  }

  async #changeRetry(request: RequestOf<'CHANGE_RETRY'>, caller: Caller): Promise<RemotingCommand> {
    const { topic, group, messageId, action, copyId } = request.header
    if (action !== 'RETRY' && action !== 'SKIP')
      return response(ResponseCode.INVALID_PARAMETER, 'action must be RETRY or SKIP')
    const selection = { topic, key: messageId, isId: true }
    const isChosen = (copy: Copy): boolean =>
      copy.group !== '' &&
      copy.group === group &&
      (copyId === undefined || offsetIdOf(copy.stored) === copyId)
    // Operators retry a key with another request, which also resets its delivery count.
    const isByKey = this.#broker.modes.forGroup(topic, group).keyOrder !== undefined
    let ended: number
    if (action === 'SKIP') {
      await this.#moveReturned(topic, [selection], each => each.group === group)
      ended = (await this.#waiting.cancel([selection], isChosen)).ended.size
    } else if (isByKey) ended = await this.#waiting.deliver(selection, isChosen)
    else ended = await this.#deliver(selection, isChosen)
    const change = { topic, group, messageId, action, by: caller.address }
    if (ended > 0) this.#broker.logger.info('Retry changed', change)
    return responseTo(request, { changed: ended > 0 })
  }
}

function nameOf({ messageId, group }: Copy): string {
  return `${group} ${messageId}`
}
