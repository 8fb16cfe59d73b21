// tier: fast
import t from 'tap'
import { DenseForks, DenseQueues, type TopicEnds } from '../../src/store/epochs/denseForks.ts'

/** Applies the commands of a fork. Returns the lengths of their values. */
function fork(forks: DenseForks, firstOffset: number, topics: TopicEnds[]): number[] {
  const commands = forks.commandsFor(new DenseQueues({ firstOffset, timeMs: 1 }, topics, false))
  for (const { key, value } of commands) forks.load(key, value)
  return commands.map(({ value }) => value?.length ?? 0)
}

t.test('the ends of many topics are recorded in several small commands', async t => {
  const forks = new DenseForks()
  const topics = Array.from({ length: 3_000 }, (_, i): TopicEnds => [`Topic${i}`, [i, null]])
  t.ok(Math.max(...fork(forks, 100, topics)) < 20_000)
  t.ok(topics.every(([topic], i) => forks.of(topic, 0)[0]?.end === i))
  t.strictSame(forks.of('Topic7', 1), [], 'a queue that leaps')
  t.strictSame(forks.of('Topic7', 2), [{ epoch: 100, timeMs: 1, end: 0 }], 'a later queue')
})

t.test('the last 16 forks are kept', async t => {
  const forks = new DenseForks()
  for (let i = 1; i <= 20; i++) fork(forks, 100 * i, [['T', [i]]])
  t.strictSame(
    forks.of('T', 0).map(({ end }) => end),
    Array.from({ length: 16 }, (_, i) => i + 5)
  )
})
