/**
 * The replicated tables. Only commands change them, identically on every replica. They are in
 * memory as a whole. Keys of changed records are collected for the next checkpoint
 * (tablesCodec.ts).
 */

import { isCompacted, isGroupTopic, isOrderedByKey, topicTypeOf } from '../../protocol/index.ts'
import { CompactedTable } from '../compacted/compactedTable.ts'
import { WAITING_VALUES_ROOM, WaitingValues } from '../compacted/waitingValues.ts'
import type { StoredAt } from '../dates.ts'
import { EPOCHS_ROOM, EpochTable } from '../epochs/epochs.ts'
import { GAPS_ROOM, GapTable } from '../epochs/offsetGaps.ts'
import { TopicEpochs, type TopicRecords } from '../epochs/topicEpochs.ts'
import { HistoryTable } from '../history/history.ts'
import { KeyedTable } from '../keyed/keyed.ts'
import type { LightDrop, LightSubscribe } from '../light/lightChanges.ts'
import { LightTable } from '../light/lightTable.ts'
import { LOCK_LIVE_MS, LockTable } from '../locks/locks.ts'
import { PopTable } from '../pop/pop.ts'
import { type PopOrder, PopOrderTable } from '../pop/popOrders.ts'
import type { PopQueueRef } from '../pop/popTypes.ts'
import type { StoredMessageView } from '../storedMessageView.ts'
import { TimerTable } from '../timers/timers.ts'
import {
  type TransactionCheck,
  type TransactionInDoubt,
  TransactionTable
} from '../transactions/transactions.ts'
import { ValueTable } from '../values/values.ts'
import { isLastCopy, readCarried } from './carried.ts'
import type {
  Command,
  CommandResult,
  ConsumerOffset,
  GroupSettings,
  QueueRef,
  TopicSettings
} from './commands.ts'
import { DirtyKeys } from './dirtyKeys.ts'
import { keyedChange, popOrderAck, popOrderTake, popTake } from './popCommands.ts'
import type { Shares, SharesView } from './shares.ts'
import type { DataVersion, StoreTables } from './tablesView.ts'
import { changeHistory, trimPrefix } from './trims.ts'

export type { DataVersion, StoreTables }

const NOTHING: CommandResult = Object.freeze({ changed: false, granted: Object.freeze([]) })
const CHANGED: CommandResult = Object.freeze({ changed: true, granted: Object.freeze([]) })

export class Tables implements StoreTables {
  readonly #topics = new Map<string, TopicSettings>()
  groupTopics = 0
  readonly topicsVersion: DataVersion = { counter: 0, timestamp: 0 }
  readonly groups = new Map<string, GroupSettings>()
  readonly groupsVersion: DataVersion = { counter: 0, timestamp: 0 }
  readonly brokerConfig = new Map<string, string>()
  readonly brokerConfigVersion: DataVersion = { counter: 0, timestamp: 0 }
  readonly offsets = new Map<string, Map<number, number>>()
  readonly delays = new Map<number, number>()
  readonly locks = new LockTable()
  readonly #values = new ValueTable()
  readonly timers = new TimerTable()
  readonly inDoubt = new TransactionTable()
  readonly pops = new PopTable()
  readonly orders = new PopOrderTable()
  readonly keyed = new KeyedTable()
  readonly compacted = new CompactedTable()
  readonly waitingValues: WaitingValues = new WaitingValues(
    this.compacted,
    () => this.values(WAITING_VALUES_ROOM).keys(),
    (key, value) => this.#putValue(WAITING_VALUES_ROOM, key, value)
  )
  readonly epochs: EpochTable = new EpochTable((key, value) =>
    this.#putValue(EPOCHS_ROOM, key, value)
  )
  readonly gaps: GapTable = new GapTable((key, value) => this.#putValue(GAPS_ROOM, key, value))
  readonly light: LightTable
  readonly #records: TopicRecords = {
    values: room => this.values(room),
    put: (room, key, value) => this.#putValue(room, key, value),
    hasTopic: topic => this.#topics.has(topic)
  }
  readonly history = new HistoryTable(this.#records)
  readonly topicEpochs = new TopicEpochs(this.#records)
  trim = { index: 0, position: 0 }
  timeMs = 0
  stored: StoredAt = { storeMs: 0, logMs: 0 }
  dirty = new DirtyKeys()
  #movedBack: ConsumerOffset[] = []

  /** `secret`: see `LightRecords`. */
  constructor(secret = '') {
    this.light = new LightTable(secret, this.gaps)
  }

  get topics(): ReadonlyMap<string, TopicSettings> {
    return this.#topics
  }

  /** Sets a topic from a command or from the state database. */
  setTopic(topic: TopicSettings): void {
    const { topicName } = topic
    if (isGroupTopic(topicName) && !this.#topics.has(topicName)) this.groupTopics += 1
    this.#topics.set(topicName, topic)
  }

  consumerOffset(group: string, topic: string, queueId: number): number {
    if (this.light.has(topic)) return this.light.offset(group, topic)
    return this.offsets.get(offsetsKey(topic, group))?.get(queueId) ?? -1
  }

  /** Sets a consumer offset, and nothing that depends on it. Not for light queues. */
  putOffset({ group, topic, queueId }: PopQueueRef, offset: number): void {
    const key = offsetsKey(topic, group)
    const queues = this.offsets.get(key) ?? new Map<number, number>()
    this.offsets.set(key, queues.set(queueId, offset))
    this.dirty.offsets.add(key)
  }

  groupsOf(topic: string): string[] {
    if (this.light.has(topic)) return this.light.groupsOf(topic)
    const prefix = `${topic}@`
    const found: string[] = []
    for (const key of this.offsets.keys()) {
      if (key.startsWith(prefix)) found.push(key.slice(prefix.length))
    }
    return found
  }

  topicsOf(group: string): string[] {
    const suffix = `@${group}`
    const found: string[] = []
    for (const key of this.offsets.keys()) {
      if (key.endsWith(suffix)) found.push(key.slice(0, -suffix.length))
    }
    return found
  }

  keptFrom(position: number): number {
    return Math.min(this.history.storedFrom(position), Math.max(position, this.trim.position))
  }

  delayProgress(level: number): number {
    return this.delays.get(level) ?? 0
  }

  lockOwner(group: string, queue: QueueRef, atMs: number): string | null {
    return this.locks.owner(group, queue, atMs)
  }

  hasLocks(group: string, atMs: number): boolean {
    return this.locks.isHeld(group, atMs)
  }

  values(room: string): ReadonlyMap<string, string> {
    return this.#values.of(room)
  }

  /**
   * Sets or removes a value from a command or from the state database. Returns false if nothing
   * changed.
   */
  setValue(room: string, key: string, value: string | null): boolean {
    if (room === WAITING_VALUES_ROOM) {
      this.waitingValues.count(this.values(room).get(key), -1)
      this.waitingValues.count(value, 1)
    } else if (room === GAPS_ROOM) this.gaps.load(key, value)
    else if (room === EPOCHS_ROOM) this.epochs.load(key, value)
    return this.#values.set(room, key, value)
  }

  valueShares(family: string): Shares {
    return this.#values.shares(family)
  }

  get transactions(): ReadonlyMap<number, TransactionInDoubt> {
    return this.inDoubt.byOffset
  }

  get transactionsOfTopics(): SharesView {
    return this.inDoubt.topicShares
  }

  get transactionShares(): SharesView {
    return this.inDoubt.shares
  }

  popOrder(queue: PopQueueRef): PopOrder | undefined {
    return this.orders.find(queue)
  }

  groupsWithOrders(): ReadonlySet<string> {
    const groups = this.orders.groups()
    for (const { group, keys } of this.keyed.all()) if (keys.size > 0) groups.add(group)
    return groups
  }

  /** Called when a half message was applied. `timeMs`: log time of its entry. */
  openTransaction(message: StoredMessageView, timeMs: number): TransactionInDoubt {
    this.dirty.transactions.add(message.physicalOffset)
    this.waitingValues.begin(message)
    return this.inDoubt.open(message, timeMs)
  }

  /** Called when a copy of a needed message was applied. */
  carried(copy: StoredMessageView): void {
    if (isLastCopy(copy)) {
      this.compacted.carried(copy)
      return
    }
    const { physicalOffset, queueOffset, checkpoint } = readCarried(copy)
    if (checkpoint !== null) this.pops.carried(checkpoint, queueOffset, copy.physicalOffset)
    else if (this.inDoubt.carried(physicalOffset, copy.physicalOffset))
      this.dirty.transactions.add(physicalOffset)
  }

  /**
   * Applies a command. `timeMs`, `position` and `end` are those of its entry. The caller removes
   * the queues of a deleted topic and the files below a trim.
   */
  apply(command: Command, timeMs: number, position = 0, end = position): CommandResult {
    switch (command.type) {
      case 'putTopic':
        return this.#putTopic(command.topic, command.ifAbsent === true, timeMs)
      case 'deleteTopic': {
        const { topic, endOffset = null } = command
        this.topicEpochs.advance(topic, end, endOffset, this.groupsOf(topic))
        const result = this.#deleteTopic(topic, timeMs)
        this.topicEpochs.evict()
        this.history.topicDeleted(topic, position)
        return result
      }
      case 'beginQueues':
        return CHANGED
      case 'beginEpoch':
        this.epochs.begin(command)
        return CHANGED
      case 'putGroup':
        return this.#putGroup(command.group, command.ifAbsent === true, timeMs)
      case 'deleteGroup':
        return this.#deleteGroup(command.group, command.cleanOffsets === true, timeMs)
      case 'commitOffsets':
        return this.#setOffsets(command.offsets, false)
      case 'setOffsets':
        return this.#setOffsets(command.offsets, true)
      case 'deleteOffsets':
        return this.#deleteOffsets(command.group, command.topic)
      case 'delayProgress':
        if (this.delays.get(command.level) === command.offset) return NOTHING
        this.waitingValues.passed(command.level, this.delayProgress(command.level), command.offset)
        this.delays.set(command.level, command.offset)
        this.dirty.delays.add(command.level)
        return CHANGED
      case 'lockQueues':
        return this.#lock(command.group, command.clientId, command.queues, timeMs)
      case 'unlockQueues':
        return this.#unlock(command.group, command.clientId, command.queues)
      case 'putBrokerConfig':
        return this.#putBrokerConfig(command.entries, timeMs)
      case 'putValue':
        return this.#putValue(command.room, command.key, command.value)
      case 'checkTransactions':
        return this.#checkTransactions(command.checks, timeMs)
      case 'closeTransaction':
        if (!this.inDoubt.close(command.physicalOffset)) return NOTHING
        this.dirty.transactions.add(command.physicalOffset)
        this.waitingValues.end(command.physicalOffset)
        return CHANGED
      case 'timersDone':
        for (const timer of command.timers) {
          this.timers.remove(timer)
          this.waitingValues.end(timer.position)
        }
        return CHANGED
      case 'popTake':
        return resultOf(popTake(this, command.take))
      case 'popAcks': {
        let any = false
        for (const ack of command.acks) any = this.pops.acknowledge(ack) || any
        return any ? CHANGED : NOTHING
      }
      case 'popChange':
        return this.pops.change(command.change) ? CHANGED : NOTHING
      case 'popOrderTake':
        return resultOf(popOrderTake(this, command.take))
      case 'popOrderAck':
        return resultOf(popOrderAck(this, command.ack))
      case 'popOrderChange':
        return this.orders.change(command.change) ? CHANGED : NOTHING
      case 'keyedChange':
        return resultOf(keyedChange(this, command.change, timeMs))
      case 'beginLight':
        if (this.light.isOn) return NOTHING
        this.light.isOn = true
        return CHANGED
      case 'lightSubscribe':
        return this.#subscribe(command.subscribe)
      case 'lightDrop':
        return this.#dropLight(command.drops)
      case 'forgetKeys':
        this.compacted.forget(command.topic, command.lasts)
        return CHANGED
      case 'trimPrefix':
        return resultOf(trimPrefix(this, command))
      case 'history':
        return resultOf(changeHistory(this, command.change, position))
    }
  }

  #putTopic(topic: TopicSettings, ifAbsent: boolean, timeMs: number): CommandResult {
    if (ifAbsent && this.topics.has(topic.topicName)) return NOTHING
    const wasCompacted = this.compacted.has(topic.topicName)
    // A request that crossed the topic's creation must not end its compaction.
    if (wasCompacted && !isCompacted(topic.attributes)) return NOTHING
    if (!wasCompacted && isCompacted(topic.attributes))
      this.compacted.create(topic.topicName, this.topicsVersion.counter)
    if (!isOrderedByKey(topic.attributes)) this.keyed.remove(undefined, topic.topicName)
    this.history.topicPut(topic.topicName)
    this.topicEpochs.topicPut(topic.topicName)
    this.setTopic(topic)
    this.dirty.topics.add(topic.topicName)
    return changed(this.topicsVersion, timeMs)
  }

  #subscribe(subscribe: LightSubscribe): CommandResult {
    if (!this.groups.has(subscribe.group)) return NOTHING
    let any = this.light.subscribe(subscribe)
    for (const [topic, offset] of subscribe.offsets) {
      const queue = { group: subscribe.group, topic, queueId: 0 }
      any = this.#setLightOffset(queue, offset, true) || any
    }
    return any ? CHANGED : NOTHING
  }

  #dropLight(drops: readonly LightDrop[]): CommandResult {
    let any = false
    for (const drop of drops) {
      const groups = this.light.groupsOf(drop.name)
      if (!this.light.drop(drop)) continue
      for (const group of groups) this.orders.forget({ group, topic: drop.name, queueId: 0 })
      any = true
    }
    return any ? CHANGED : NOTHING
  }

  #deleteTopic(topic: string, timeMs: number): CommandResult {
    if (topicTypeOf(this.topics.get(topic)) === 'LITE') {
      this.light.forgetParent(topic)
      this.orders.removeLite(topic)
    }
    const offsets = this.#deleteOffsets(undefined, topic)
    this.pops.remove(queue => queue.topic === topic)
    this.compacted.remove(topic)
    this.gaps.remove(topic)
    if (!this.#topics.delete(topic)) return offsets
    if (isGroupTopic(topic)) this.groupTopics -= 1
    this.dirty.topics.add(topic)
    return changed(this.topicsVersion, timeMs)
  }

  #putGroup(group: GroupSettings, ifAbsent: boolean, timeMs: number): CommandResult {
    if (ifAbsent && this.groups.has(group.groupName)) return NOTHING
    this.groups.set(group.groupName, group)
    this.dirty.groups.add(group.groupName)
    return changed(this.groupsVersion, timeMs)
  }

  #deleteGroup(group: string, cleanOffsets: boolean, timeMs: number): CommandResult {
    const offsets = cleanOffsets ? this.#deleteOffsets(group, undefined) : NOTHING
    this.light.endGroup(group)
    if (this.locks.byGroup.delete(group)) this.dirty.locks.add(group)
    this.pops.remove(queue => queue.group === group)
    this.orders.remove(group, undefined)
    this.keyed.remove(group, undefined)
    if (!this.groups.delete(group)) return offsets
    this.dirty.groups.add(group)
    return changed(this.groupsVersion, timeMs)
  }

  #setOffsets(offsets: readonly ConsumerOffset[], mayGoBack: boolean): CommandResult {
    let any = false
    for (const { group, topic, queueId, offset } of offsets) {
      if (this.light.has(topic)) {
        any = this.#setLightOffset({ group, topic, queueId }, offset, mayGoBack) || any
        continue
      }
      const key = offsetsKey(topic, group)
      let queues = this.offsets.get(key)
      if (queues === undefined) {
        queues = new Map()
        this.offsets.set(key, queues)
      }
      const before = queues.get(queueId)
      // The first offset of a new queue says nothing about the keys. A reset does, even to the
      // same offset: a stuck key may have kept it there.
      const isSet = mayGoBack || (before !== undefined && offset > before)
      if (isSet && this.keyed.forget(topic, group))
        this.#movedBack.push({ group, topic, queueId, offset })
      if (before !== undefined && (mayGoBack ? before === offset : before >= offset)) continue
      queues.set(queueId, offset)
      this.dirty.offsets.add(key)
      if (mayGoBack) {
        const freed = this.orders.forget({ group, topic, queueId })
        if (freed || (before !== undefined && offset < before))
          this.#movedBack.push({ group, topic, queueId, offset })
      }
      any = true
    }
    return any ? CHANGED : NOTHING
  }

  #setLightOffset(queue: PopQueueRef, offset: number, mayGoBack: boolean): boolean {
    const before = this.light.offset(queue.group, queue.topic)
    if (mayGoBack ? before === offset : before >= offset) return false
    if (!this.light.putOffset(queue.group, queue.topic, offset)) return false
    if (mayGoBack && (this.orders.forget(queue) || offset < before))
      this.#movedBack.push({ ...queue, offset })
    return true
  }

  /**
   * Returns offsets moved back since the last call, and those whose setting ended an ordered batch.
   */
  takeMovedBack(): readonly ConsumerOffset[] {
    const moved = this.#movedBack
    if (moved.length > 0) this.#movedBack = []
    return moved
  }

  #deleteOffsets(group: string | undefined, topic: string | undefined): CommandResult {
    let any = this.#deleteLightOffsets(group, topic)
    this.orders.remove(group, topic)
    this.keyed.remove(group, topic)
    for (const key of this.offsets.keys()) {
      if (topic !== undefined && !key.startsWith(`${topic}@`)) continue
      if (group !== undefined && !key.endsWith(`@${group}`)) continue
      this.offsets.delete(key)
      this.dirty.offsets.add(key)
      any = true
    }
    return any ? CHANGED : NOTHING
  }

  #deleteLightOffsets(group: string | undefined, topic: string | undefined): boolean {
    if (topic === undefined && group !== undefined) this.light.forgetOffsets(group)
    if (topic === undefined || !this.light.has(topic)) return false
    const groups = group === undefined ? this.light.groupsOf(topic) : [group]
    return groups.filter(each => this.light.putOffset(each, topic, -1)).length > 0
  }

  #lock(
    group: string,
    clientId: string,
    queues: readonly QueueRef[],
    timeMs: number
  ): CommandResult {
    // A group reads a topic by key or under locks. Either way must rest before the other begins.
    const free = queues.filter(({ topic }) => {
      const byKey = this.keyed.find(topic, group)
      return byKey === undefined || timeMs - byKey.timeMs > LOCK_LIVE_MS
    })
    const granted = this.locks.lock(group, clientId, free, timeMs)
    for (const { topic } of granted) this.keyed.forget(topic, group)
    this.dirty.locks.add(group)
    return { changed: granted.length > 0, granted }
  }

  #unlock(group: string, clientId: string, queues: readonly QueueRef[]): CommandResult {
    if (!this.locks.unlock(group, clientId, queues)) return NOTHING
    this.dirty.locks.add(group)
    return CHANGED
  }

  #putBrokerConfig(
    entries: Readonly<Record<string, string | null>>,
    timeMs: number
  ): CommandResult {
    let any = false
    for (const [key, value] of Object.entries(entries)) {
      if (value === null) {
        if (!this.brokerConfig.delete(key)) continue
      } else {
        if (this.brokerConfig.get(key) === value) continue
        this.brokerConfig.set(key, value)
      }
      this.dirty.brokerConfig.add(key)
      any = true
    }
    return any ? changed(this.brokerConfigVersion, timeMs) : NOTHING
  }

  #checkTransactions(checks: readonly TransactionCheck[], timeMs: number): CommandResult {
    let any = false
    for (const check of checks) {
      if (!this.inDoubt.check(check, timeMs)) continue
      this.dirty.transactions.add(check.physicalOffset)
      any = true
    }
    return any ? CHANGED : NOTHING
  }

  #putValue(room: string, key: string, value: string | null): CommandResult {
    if (!this.setValue(room, key, value)) return NOTHING
    this.dirty.values.add(`${room}\0${key}`)
    return CHANGED
  }
}

function resultOf(isChanged: boolean): CommandResult {
  return isChanged ? CHANGED : NOTHING
}

function offsetsKey(topic: string, group: string): string {
  return `${topic}@${group}`
}

function changed(version: DataVersion, timeMs: number): CommandResult {
  version.counter += 1
  version.timestamp = timeMs
  return CHANGED
}
