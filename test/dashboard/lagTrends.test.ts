// tier: fast
import t from 'tap'
import { LagTrends } from '../../src/dashboard/history/lagTrends.ts'

/** Returns the trend after these lags, which are sampled 15 s apart. */
function trendOf(...lags: number[]): number | undefined {
  const trends = new LagTrends()
  return lags
    .map((lag, at) => trends.add('a', { atMs: at * 15_000, lags: new Map([['G', lag]]) }))
    .at(-1)?.('G')
}

t.test('a lag shrinks as soon as it falls from its peak', async t => {
  t.equal(trendOf(0, 0, 0, 3_000, 2_850), 10, 'after a burst')
  t.equal(trendOf(600, 450, 450, 450, 0), 10, 'a long fall is averaged')
  t.equal(trendOf(0, 150, 300, 450, 600), -10)
  t.equal(trendOf(600), undefined)
})
