/** Generates the README's table of what a failover keeps, from the suite `failover-state`. */
import {
  type RecordedTrial,
  recordedTrials,
  type Subject,
  SYSTEMS
} from '../programs/failoverState/results.ts'
import { table } from './markdown.ts'

interface Words {
  readonly head: readonly string[]
  readonly subjects: Readonly<Record<Subject, string>>
  readonly outage: string
  readonly kept: string
  lost(some: number, all: number): string
  repeated(some: number, all: number): string
}

export const ENGLISH: Words = {
  head: ['after `kill -9` of the master', 'RocketMQ', 'RocketMQ with options', 'LedgerMQ'],
  subjects: {
    messages: 'acknowledged messages',
    oldMetadata: 'a topic, a group and an offset, at least 25 s old',
    newMetadata: 'a topic and a group, 1 s old',
    reset: 'an offset reset, 1 s old',
    lock: "a queue's lock",
    timersBefore: 'timers due in the 10 s before',
    timersAfter: 'timers due in the 20 s after',
    popped: 'popped, unacknowledged messages, due again 20 s after'
  },
  outage: 'a send succeeds again after',
  kept: 'kept',
  lost: (some, all) => `${some} of ${all} lost`,
  repeated: (some, all) => `${some} of ${all} repeated`
}

export const CHINESE: Words = {
  head: ['`kill -9` 杀掉 Master 之后', 'RocketMQ', 'RocketMQ（开启选项）', 'LedgerMQ'],
  subjects: {
    messages: '已确认的消息',
    oldMetadata: '至少 25 秒前的 Topic、消费组和位点',
    newMetadata: '1 秒前创建的 Topic 和消费组',
    reset: '1 秒前的位点重置',
    lock: '队列锁',
    timersBefore: '此前 10 秒内到期的定时消息',
    timersAfter: '此后 20 秒内到期的定时消息',
    popped: '已 POP 未 ACK、应在 20 秒后重投的消息'
  },
  outage: '恢复发送用时',
  kept: '保留',
  lost: (some, all) => `丢失 ${some}/${all}`,
  repeated: (some, all) => `重复 ${some}/${all}`
}

/** Returns the trials of each system, in the order of the columns. */
export function failoverTrials(): RecordedTrial[][] {
  return SYSTEMS.map(name => recordedTrials().filter(({ system }) => system === name))
}

export function failoverTable(words: Words): string {
  const columns = failoverTrials()
  const rows = Object.entries(words.subjects).map(([subject, title]) => [
    title,
    ...columns.map(trials => cellOf(trials, subject as Subject, words))
  ])
  return table(words.head, [...rows, [words.outage, ...columns.map(outageOf)]])
}

function cellOf(trials: readonly RecordedTrial[], subject: Subject, words: Words): string {
  const sum = (key: 'count' | 'lost' | 'repeated'): number =>
    trials.reduce((total, { tallies }) => total + tallies[subject][key], 0)
  const faults = (['lost', 'repeated'] as const)
    .filter(key => sum(key) > 0)
    .map(key => words[key](sum(key), sum('count')))
  return faults.length === 0 ? words.kept : `**${faults.join(', ')}**`
}

function outageOf(trials: readonly RecordedTrial[]): string {
  const seconds = trials.map(({ outageMs }) => outageMs / 1000)
  const range = [Math.min(...seconds), Math.max(...seconds)].map(each => each.toFixed(1))
  return `${[...new Set(range)].join('–')} s`
}
