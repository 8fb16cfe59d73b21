import { groupNeed, mayUseMessage, topicNeed } from '../../../access/index.ts'
import {
  type CancelList,
  GET,
  isOrderedByKey,
  missing,
  offsetIdOf,
  popRetryTopics,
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
} from '../../../protocol/index.ts'
import type { MessageInput } from '../../../store/index.ts'
import { clientOf } from '../../core/caller.ts'
import type { DueJob } from '../../core/due/index.ts'
import type { Feature } from '../../core/feature.ts'
import { type Caller, catching, type Handlers } from '../../core/handler.ts'
import { holdLog } from '../../produce/jobs/holdLog.ts'
import {
  markerName,
  markerRecord,
  unreadableError,
  wasCancelled
} from '../../produce/jobs/markers.ts'
import type { JobSends } from '../../produce/jobs/sendJob.ts'
import { deliveryAt } from '../../produce/validation/delivery.ts'
import type { ScheduleContext } from '../context.ts'
import { DelayLevels } from '../delay/index.ts'
import type { TimerService } from '../timer/index.ts'
import {
  CancelMarks,
  type Deliveries,
  getReadOffsets,
  type Outcome,
  TooManyMarksError
} from './cancelMarks.ts'
import {
  type Copy,
  consumersOf,
  findAll,
  findCopies,
  isAwaitingDelivery,
  isPassed,
  isPending,
  type Selection,
  sentWith,
  TooManyCopiesError,
  timerOf
} from './copies.ts'
import { discardDeadLetters } from './discard.ts'
import { UniqueSends } from './uniqueSends.ts'

const MS_PER_HOUR = 3_600_000
/** A message's outcome is the last in this list that any of its copies has. */
const OUTCOMES: readonly Outcome[] = ['cancelled', 'uncertain', 'tooLate']

const REASONS: Readonly<Record<Outcome, string>> = {
  cancelled: '',
  uncertain: 'it is no longer delivered, but a consumer may already have it',
  tooLate: 'a consumer has begun it, or has fetched it and cannot give it back'
}

/** Whether a pending message is cancelled, or delivered now. */
type Ending = 'cancel' | 'deliver'

/**
 * Cancels pending messages, or delivers them early. Each such change is one entry, which no
 * delivery overlaps.
 */
export class CancelService implements Feature<ScheduleContext> {
  readonly #broker: ScheduleContext
  readonly #timers: TimerService
  readonly #marks: CancelMarks
  readonly #deliveries: Deliveries
  readonly #unique: UniqueSends

  constructor(
    broker: ScheduleContext,
    timers: TimerService,
    jobs: JobSends,
    deliveries: Deliveries
  ) {
    this.#deliveries = deliveries
    this.#broker = broker
    this.#timers = timers
    this.#marks = new CancelMarks(broker, deliveries)
    this.#unique = new UniqueSends(broker, jobs, timers, this.#marks)
  }

  lead(): void {
    this.#marks.onBecameLeader()
  }

  handlers(): Handlers<ScheduleContext> {
    const tooMany = (error: unknown) =>
      (error instanceof TooManyCopiesError || error instanceof TooManyMarksError) &&
      response(ResponseCode.ILLEGAL_OPERATION, error.message)
    return {
      ...catching(tooMany, {
        LIST_WAITING_MESSAGES: (request, caller) => this.#list(request, caller),
        CANCEL_MESSAGES: (request, caller) => this.#cancel(request, caller),
        CHANGE_RETRY: (request, caller) => this.#changeRetry(request, caller),
        DELIVER_NOW: (request, caller) => this.#deliverNow(request, caller),
        DISCARD_DEAD_LETTERS: request =>
          discardDeadLetters(request, this.#broker.store, this.#marks)
      }),
      ...this.#unique.handler,
      ...getReadOffsets
    }
  }

  /** Resolves to several selections for a deduplication key that was reused, newest first. */
  async #selections({
    header
  }: RequestOf<'LIST_WAITING_MESSAGES' | 'CANCEL_MESSAGES' | 'DELIVER_NOW'>): Promise<Selection[]> {
    const { store } = this.#broker
    const { topic, key = null } = header
    if (key !== null) return [{ topic, key, isId: false }]
    const { deduplicationKey = null } = header
    if (deduplicationKey === null)
      return [{ topic, key: header.messageId ?? missing(header, 'messageId'), isId: true }]
    const selections: Selection[] = []
    // Earlier uses of the key that are done would make every cancellation too late.
    for (const selection of await sentWith(store, topic, deduplicationKey))
      if (selections.length === 0 || (await isPending(store, selection))) selections.push(selection)
    return selections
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
    const messages: CancelList['messages'] = []
    for (const selection of await this.#selections(request))
      messages.push(...(await this.#cancelAll(selection, mayEnd)))
    return responseTo(request, {}, { messages })
  }

  /** Follows the path of a message: delay levels, timer messages, its queue. */
  async #cancelAll(
    selection: Selection,
    mayEnd: (copy: Copy) => boolean
  ): Promise<CancelList['messages']> {
    const { store } = this.#broker
    const { copies } = await this.#end(selection, mayEnd, 'cancel')
    const queued = await findCopies(store, selection.topic, selection, mayEnd)
    await this.#keepRecords([...copies, ...queued])
    const outcomes = await this.#marks.cancel(selection.topic, queued)
    const results = new Map<string, CancelList['messages'][number]>()
    const add = (copy: Copy, outcome: Outcome): void => {
      const { messageId, group } = copy
      const before = results.get(nameOf(copy))?.outcome ?? outcome
      if (OUTCOMES.indexOf(outcome) < OUTCOMES.indexOf(before)) return
      const obstacle = outcome === 'tooLate' ? this.#marks.obstacleOf(copy) : null
      results.set(nameOf(copy), { messageId, group, outcome, reason: obstacle ?? REASONS[outcome] })
    }
    // An earlier attempt of this request may have cancelled them.
    for (const copy of copies)
      if (await wasCancelled(store, copy)) add(copy, 'cancelled')
      else if (copy.group === '' && !queued.some(({ messageId }) => messageId === copy.messageId))
        add(copy, 'tooLate')
    const groups = consumersOf(store, selection.topic)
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
    if (!store.tables.compacted.has(selection.topic)) await this.#marks.hide(open)
    else for (const copy of open) add(copy, 'uncertain')
    for (const group of new Set([...results.values()].map(({ group }) => group))) {
      if (group === '') continue
      const failed = await findCopies(store, retryTopic(group), selection)
      await this.#marks.hide(
        failed.filter(copy => results.has(nameOf(copy)) && !isPassed(store, copy, group))
      )
    }
    return [...results.values()]
  }

  /**
   * Retains copies and their markers in the log, so that a retried request gets the same response.
   */
  async #keepRecords(copies: readonly Copy[]): Promise<void> {
    const { store, term, config } = this.#broker
    const forMs = config.values.cancelReservedTime * MS_PER_HOUR
    if (copies.length === 0 || forMs === 0) return
    await holdLog(term, store, Math.min(...copies.map(copy => copy.physicalOffset)), forMs)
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
    const { store, consumers } = this.#broker
    const { topic } = selection
    const withoutOffsets = this.#deliveries.all.flatMap(
      mode => mode.subQueues?.groupsOf(topic) ?? []
    )
    const connected = consumers.groupsOfTopic(topic)
    const groups = new Set([...consumersOf(store, topic), ...connected, ...withoutOffsets])
    let ended = 0
    // Retries in place come first, or a message that is delivered here could be retried too.
    const originals = await findCopies(store, topic, selection)
    for (const group of groups)
      for (const copy of [...originals, ...(await this.#resentCopies(selection, group))])
        if (
          mayRetry({ ...copy, group }) &&
          (await this.#deliveries
            .forGroup(topic, group)
            .blockingRetries?.retryNow(topic, group, copy.stored))
        )
          ended += 1
    return ended + (await this.#end(selection, isChosen, 'deliver')).ended
  }

  /** Resolves to a group's resent dead letters, which it may retry in place like the originals. */
  async #resentCopies(selection: Selection, group: string): Promise<Copy[]> {
    const { store } = this.#broker
    const isResent = ({ stored }: Copy): boolean => stored.reconsumeTimes === 0
    const copies: Copy[] = []
    for (const where of new Set([retryTopic(group), ...popRetryTopics(selection.topic, group)]))
      if (store.queues.queueIds(where).length > 0)
        copies.push(...(await findCopies(store, where, selection, isResent)))
    return copies
  }

  async #changeRetry(request: RequestOf<'CHANGE_RETRY'>, caller: Caller): Promise<RemotingCommand> {
    const { topic, group, messageId, action } = request.header
    if (action !== 'RETRY' && action !== 'SKIP')
      return response(ResponseCode.INVALID_PARAMETER, 'action must be RETRY or SKIP')
    const selection = { topic, key: messageId, isId: true }
    const isChosen = (copy: Copy): boolean => copy.group !== '' && copy.group === group
    // Operators retry a key with another request, which also resets its delivery count.
    const isByKey = isOrderedByKey(this.#broker.topics.find(topic)?.attributes)
    const ended =
      action === 'RETRY' && !isByKey
        ? await this.#deliver(selection, isChosen)
        : (await this.#end(selection, isChosen, action === 'SKIP' ? 'cancel' : 'deliver')).ended
    const change = { topic, group, messageId, action, by: caller.address }
    if (ended > 0) this.#broker.logger.info('Retry changed', change)
    return responseTo(request, { changed: ended > 0 })
  }

  /** Ends the chosen copies that are pending. Resolves to all chosen ones, and how many ended. */
  async #end(
    selection: Selection,
    isChosen: (copy: Copy) => boolean,
    ending: Ending
  ): Promise<{ copies: Copy[]; ended: number }> {
    const { store } = this.#broker
    const find = (where: string): Promise<Copy[]> => findCopies(store, where, selection, isChosen)
    let ended = 0
    const jobOf = (markOf: DueJob<Copy>['markOf']): DueJob<Copy> => ({
      moves: ending === 'cancel',
      messageOf: async copy =>
        (await isAwaitingDelivery(store, copy)) ? this.#replacement(copy, ending) : 'skip',
      markOf: (copies, messages) => {
        ended += copies.length
        return markOf(copies, messages)
      }
    })
    // Levels come first: retention turns their messages into timer messages.
    const delayed = await find(SystemTopic.SCHEDULE)
    const inLevels = await this.#waiting(delayed)
    if (inLevels.length > 0) await this.#marks.admit(inLevels)
    for (const queueId of new Set(inLevels.map(({ stored }) => stored.queueId))) {
      const some = inLevels.filter(({ stored }) => stored.queueId === queueId)
      const job = jobOf(copies => this.#marks.markOf(copies))
      await this.#broker.term.get(DelayLevels).end(queueId + 1, job, some)
    }
    const timedJob = jobOf(copies => ({
      commands: [{ type: 'timersDone', timers: copies.map(timerOf) }],
      isSet: async () => !(await isAwaitingDelivery(store, copies[0]!).catch(() => true))
    }))
    for (;;) {
      const { moves } = this.#timers
      const timed = await find(SystemTopic.TIMER)
      // This also applies to copies that are no longer pending: a relocation in progress must have
      // finished.
      const isDone = timed.length === 0 || (await this.#timers.end(timedJob, timed, moves))
      if (isDone) return { copies: [...delayed, ...timed], ended }
    }
  }

  async #waiting(copies: readonly Copy[]): Promise<Copy[]> {
    const isWaiting = await Promise.all(
      copies.map(copy => isAwaitingDelivery(this.#broker.store, copy))
    )
    return copies.filter((_, at) => isWaiting[at])
  }

  /** Resolves to the record that cancels a pending copy, or the message that delivers it. */
  async #replacement(copy: Copy, ending: Ending): Promise<MessageInput | null> {
    const broker = this.#broker
    if (ending === 'cancel')
      return markerRecord(markerName('cancelled', copy.topic, copy.messageId), broker.storeHost)
    const message = await deliveryAt(broker, copy.physicalOffset)
    if (message === 'unreadable') throw unreadableError()
    return message
  }
}

function nameOf({ messageId, group }: Copy): string {
  return `${group} ${messageId}`
}
