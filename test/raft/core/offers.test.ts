// tier: fast
import t from 'tap'
import { retryOffer } from '../../../src/raft/core/offers.ts'
import { SeededRandom } from '../../helpers/seededRandom.ts'

t.test('the retries of a snapshot have no period that a periodic trim could share', async t => {
  const offerRetry = 100
  const state = { random: new SeededRandom(1), ticks: { offerRetry } }
  const delays = Array.from({ length: 20 }, () => {
    const progress = { offerTicks: 0 }
    retryOffer(state as never, progress as never, 'a trim has removed its first segment')
    return progress.offerTicks
  })
  t.ok(new Set(delays).size > 10, 'they differ')
  t.ok(delays.every(ticks => ticks >= offerRetry / 2 && ticks <= offerRetry))
})
