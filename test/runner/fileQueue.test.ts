// tier: fast
import t from 'tap'
import { FileQueue } from './fileQueue.ts'

t.test('each file is handed out once, and a process stays in its folder', async t => {
  const usual = ['amqp/gateway', 'amqp/b', 'broker/a', 'raft/a', 'store/a', 'store/b']
  const queue = new FileQueue([
    ...usual.map(file => ({ file, tier: 'default' as const })),
    { file: 'raft/long', tier: 'thorough' }
  ])
  const taken: unknown[][] = [[], []]
  for (let turn = 0; turn < 8; turn++) taken[turn % 2]!.push(queue.take(turn % 2))
  t.strictSame(taken, [
    ['amqp/gateway', 'amqp/b', 'store/a', 'store/b'],
    ['raft/long', 'raft/a', 'broker/a', undefined]
  ])
  t.ok(queue.isEmpty)
})
