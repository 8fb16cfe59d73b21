// tier: thorough (a cluster for each case); needs: own-process
import t from 'tap'
import { SEGMENT_BYTES } from './cluster.ts'
import { check } from './command.ts'
import { run } from './run.ts'

t.setTimeout(1_200_000)

const HOUR_MS = 3_600_000
const settings = {
  mappedFileSizeCommitLog: String(SEGMENT_BYTES),
  deleteWhen: Array.from({ length: 24 }, (_, hour) => hour).join(';')
}

// The brokers have run for less than an hour, so ages are measured in log time.
t.test('a moved message expires with its reserve.time, and its file is deleted', async t => {
  const scenario = { timing: 1, members: 1, kinds: [], steps: [], settings }
  const { violation } = await run(scenario, async environment => {
    const { cluster, mq } = environment
    const { store } = await cluster.leader()
    const pass = async (hours: number, waitMs: number): Promise<void> => {
      for (let count = 0; count < 4; count++) await mq.send('Filler', 'x'.repeat(SEGMENT_BYTES / 3))
      cluster.jump(hours * HOUR_MS)
      await environment.pause(waitMs)
    }
    await environment.updateTopic('Filler', 1)
    await environment.updateTopic('Contracts', 1, '-a', '+reserve.time=720')
    await mq.send('Contracts', 'signed')
    await pass(650, 15_000)
    await pass(1, 15_000)
    check(store.moved.fileBytes > 0, 'the message was not moved')
    await pass(75, 150_000)
    check(store.queues.minOffset('Contracts', 0) === 1, 'the message has not expired')
    check(store.moved.fileBytes === 0, 'its file stays')
  })
  t.equal(violation, null)
})
