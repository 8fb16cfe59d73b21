// tier: default
import t from 'tap'
import { type KindSeries, kindLine } from '../../bench/report/kindFigures.ts'

function series(system: string, kind: string, ...leaderUs: number[]): KindSeries {
  const reports = leaderUs.map(us => ({
    messagesPerSecond: 600_000 / us,
    leaderUs: us,
    followerUs: 10,
    clientUs: 50
  }))
  return { system, kind, reports }
}

t.test('a kind is compared with the plain messages of its own system', async t => {
  const delayed = series('ours', 'delayed', 90, 60, 50)
  const all = [series('theirs', 'plain', 100), series('ours', 'plain', 30), delayed]
  t.equal(kindLine(all, delayed), '| delayed | ours | 10000 | 0.50 | 60 | 2.0 | 10 | 50 |')
})
