// tier: fast
import t from 'tap'
import { FairLimits } from '../../../src/broker/core/limits/index.ts'
import { PollQuota } from '../../../src/broker/core/longPolling/index.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'

t.test("one client's pending requests leave capacity for other clients", async t => {
  const capacity = new PollQuota(new FairLimits(new FakeClock(), silentLogger), 'waiting', () => 10)
  const poll = (host: string, id: number) =>
    ({
      connection: { id, remoteAddress: `${host}:${id}` },
      account: '',
      subscription: null,
      filter: null
    }) as never
  let entered = 0
  while (capacity.acquire(poll('10.0.0.1', entered))) entered++
  t.equal(entered, 5, 'half of the limit, over any number of connections')
  t.equal(capacity.acquire(poll('10.0.0.2', 100)), true)
  capacity.release(poll('10.0.0.2', 100))
  t.equal(capacity.acquire(poll('10.0.0.1', 50)), false)
  capacity.release(poll('10.0.0.1', 0))
  t.equal(capacity.acquire(poll('10.0.0.1', 50)), true, 'what ends makes room')
})
