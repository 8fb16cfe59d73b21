// tier: thorough (a long run); needs: own-process
import t from 'tap'
import { run } from './run.ts'

/** A busy machine leaves this test little CPU. */
t.setTimeout(1_200_000)

const REACHED = [
  'moved files written',
  'moved files rewritten',
  'moved messages read',
  'restarts during moves: powerLoss',
  'deleted messages: consumed',
  'deleted messages: unread',
  'deleted messages: expired',
  'sends rejected for their own debt'
]

t.test('a full disk keeps what is owed, and rejects only the largest backlog', async t => {
  const layout = { members: 1, hasDefaults: true, hasBacklogs: true }
  const { violation, counts } = await run({ ...layout, timing: 1, kinds: [], steps: [] })
  t.equal(violation, null, violation ?? 'no rule is broken')
  if (violation === null) for (const name of REACHED) t.ok(counts.get(name), name)
})
