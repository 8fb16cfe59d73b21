/**
 * A deployment that changes a group's filter. While both versions run, each message reaches a
 * member that selects it, in the order of its key and at no cost of an attempt.
 */
import fc from 'fast-check'
import { RetryLater } from '../../../src/client/index.ts'
import { check, command } from './command.ts'
import type { Environment } from './environment.ts'

const ATTRIBUTES = {
  ordinary: '+message.type=NORMAL',
  priority: '+message.type=PRIORITY',
  byKey: '+order.by=KEY'
} as const
type Kind = keyof typeof ATTRIBUTES
/** The tags of the old and of the new version. Nobody selects `c`. */
const CHANGES = { grows: ['a', 'ab'], shrinks: ['ab', 'a'], disjoint: ['a', 'b'] } as const
const WAIT_MS_MAX = 150_000
const POLL_MS = 100

interface Job {
  readonly tag: string
  readonly key: string
  readonly fails: boolean
  runs: number
  isDone: boolean
}

export const rollout = command(
  1,
  {
    kind: fc.constantFrom<Kind>('ordinary', 'ordinary', 'priority', 'byKey'),
    change: fc.constantFrom<keyof typeof CHANGES>('grows', 'shrinks', 'disjoint'),
    isSql: fc.boolean(),
    /** The longer backoff takes a job through the retry topic. */
    backoffMs: fc.constantFrom<number>(100, 100, 100, 5_100),
    restarts: fc.constantFrom<boolean>(false, false, false, true),
    isRolledBack: fc.boolean()
  },
  async (environment, { kind, change, isSql, backoffMs, restarts, isRolledBack }) => {
    await environment.untilUndisturbed()
    const { mq } = environment
    const topic = `rollout-${environment.nextName()}`
    await environment.updateTopic(topic, 2, '-a', ATTRIBUTES[kind])
    const jobs: Job[] = []
    const violations: string[] = []
    const start = async (tags: string) => {
      const sql = `TAGS IN (${[...tags].map(tag => `'${tag}'`)})`
      const options = { group: topic, consumeFrom: 'first' as const, orderly: kind === 'byKey' }
      const filter = isSql ? { sql } : { tags: [...tags] }
      const consumer = await mq.consume(topic, { ...options, ...filter }, (value, { attempt }) => {
        const at = value as number
        const job = jobs[at]!
        environment.cluster.log.add('RECEIVED', `${topic} ${tags}`, `${job.tag}${at}`, { attempt })
        job.runs += 1
        if (!tags.includes(job.tag)) violations.push(`${at} ran on the member for ${tags}`)
        if (attempt !== job.runs && !restarts) violations.push(`${at} has attempt ${attempt}`)
        const isOvertaken = jobs.slice(at + 1).some(({ key, runs }) => key === job.key && runs > 0)
        if (kind === 'byKey' && isOvertaken) violations.push(`${at} was overtaken`)
        if (job.fails && job.runs === 1) throw new RetryLater({ afterMs: backoffMs })
        job.isDone = true
      })
      return { consumer, tags }
    }
    /** Sends a job for each letter. That of a capital fails once. */
    const send = async (letters: string): Promise<void> => {
      for (const letter of letters) {
        const [tag, key] = [letter.toLowerCase(), `k${jobs.length % 2}`]
        jobs.push({ tag, key, fails: letter !== tag, runs: 0, isDone: false })
        const more = { ordinary: {}, priority: { priority: 0 }, byKey: { shardingKey: key } }
        await mq.send(topic, jobs.length - 1, { tag, ...more[kind] })
      }
    }
    const handled = (tags: string) =>
      waitWhile(environment, () => {
        check(violations.length === 0, `${topic}: ${violations}`)
        const at = jobs.findIndex(({ tag, isDone }) => tags.includes(tag) && !isDone)
        return at < 0 ? null : `${topic} did not receive ${at}`
      })

    const end = environment.cluster.availability.begin('rollout')
    const members = [await start(CHANGES[change][0]), await start(CHANGES[change][1])]
    const busy = members.find(({ tags }) => tags.includes('b'))!.consumer
    busy.pause()
    await send('bcBabb')
    if (restarts) await environment.beginRestart('kill', 0)
    await environment.untilUndisturbed()
    await environment.pause(POLL_MS)
    busy.resume()
    await send('ab')
    await handled('ab')

    // A member leaves while messages wait for it. They must not block the other one.
    const [leaving, staying] = isRolledBack ? members.toReversed() : members
    if (!restarts) {
      leaving!.consumer.pause()
      await send('abba')
    }
    await leaving!.consumer.close()
    await handled(staying!.tags)
    await staying!.consumer.close()
    end()
    environment.count('rollouts')
  }
)

/** Waits until `problem` returns null. Rejects with its text if that takes too long. */
async function waitWhile(environment: Environment, problem: () => string | null): Promise<void> {
  for (let ms = 0, text = problem(); text !== null; ms += POLL_MS, text = problem()) {
    check(ms < WAIT_MS_MAX, text)
    await environment.pause(POLL_MS)
  }
}
