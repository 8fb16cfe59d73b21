// tier: default
import t from 'tap'
import { parseOptions } from '../../bench/harness/options.ts'
import { ServiceWindow } from '../../bench/loads/serviceWindow.ts'
import { chartsOf } from '../../bench/report/charts.ts'
import { type ServiceReport, serviceLine } from '../../bench/report/serviceFigures.ts'

function report(consumerP99Ms: number, more: Partial<ServiceReport> = {}): ServiceReport {
  const latencies = { sendP50Ms: 1, sendP99Ms: 2, consumerP50Ms: 3, consumerP99Ms }
  const cpu = { leaderUs: 400, followersUs: 300, loadUs: 100 }
  return { ...latencies, ...cpu, deliveredShare: 1, failedSends: 0, failedPulls: 0, ...more }
}

t.test('the delivery of a rejected message does not hide a missing one', async t => {
  const window = new ServiceWindow(0, 2)
  window.deliver(0, 3)
  window.acknowledge(0, 4, 2)
  window.reject()
  window.deliver(1, 5)
  t.equal(window.isComplete, false)
  t.has(window.report(), { deliveredShare: 0.5, failedSends: 1 })
  window.deliver(0, 20)
  t.equal(window.isComplete, true)
  t.has(window.report(), { deliveredShare: 1, sendP99Ms: 4, consumerP50Ms: 5, consumerP99Ms: 20 })
})

t.test('a line shows the failures of a single round', async t => {
  const reports = [report(9), report(70, { deliveredShare: 0.9999, failedSends: 4 }), report(8)]
  t.equal(
    serviceLine({ system: 'ours', rate: 500, reports }),
    '| 500 | ours | 1.0 | 2.0 | 3.0 | 9.0 | 8.0 – 70.0 | 99.9 % | 4, 0 | 400 | 300 | 100 |'
  )
})

t.test('the plot names the shape and each system', async t => {
  const options = parseOptions(['--topics=2', '--groups-per-topic=40', '--tags=4', '--rates=90,7'])
  t.same(options.rates, [7, 90])
  const services = ['ours', 'theirs'].flatMap(system =>
    options.rates.map(rate => ({ system, rate, reports: [report(rate)] }))
  )
  const empty = { machine: 'm', loadAverage: 0, rows: [], cases: [], starts: [], warmUps: [] }
  const [chart] = chartsOf({ ...empty, options, services })
  t.equal(chart?.name, 'latency-services')
  for (const text of ['2 topics, 80 groups, 4 tags', 'ours', 'theirs']) t.match(chart?.svg, text)
})
