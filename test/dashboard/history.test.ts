// tier: default; needs: prometheus
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import t from 'tap'
import type { Charts, HistoryResponse } from '../../src/dashboard/history/charts.ts'
import { History } from '../../src/dashboard/history/history.ts'
import { seriesOf } from '../../src/dashboard/history/series.ts'
import { serveMetrics, silentLogger } from '../../src/platform/index.ts'
import { newDirectory } from '../broker/helpers.ts'
import { consume, producerOf, startCluster } from '../client/cluster.ts'
import { freePorts } from '../helpers/freePorts.ts'
import { needs } from '../helpers/needs.ts'
import { openConsole } from './console.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
/** Begins an hour and a day. */
const START_MS = Date.UTC(2026, 0, 1)
const lag = seriesOf.groupLag('billing')

t.test('the last day is kept at 10 s, also over a restart', async t => {
  const directory = `${t.testdir()}/history`
  let history = await History.open(directory, silentLogger)
  const at = (i: number): number => START_MS + HOUR_MS - 30_000 + i * 10_000
  for (let i = 0; i < 4; i++) await history.add(at(i), new Map([[lag, i * 10]]))
  await history.close()
  history = await History.open(directory, silentLogger)
  t.teardown(() => history.close())
  await history.add(at(4), new Map())
  const { series, fromMs, stepMs } = await history.read([lag, 'unknown'], at(-1), at(4), at(4))
  t.equal(fromMs, at(-1))
  t.equal(stepMs, 10_000)
  t.strictSame(series[0], [null, 0, 10, 20, 30, 0], 'no value of a sample is a zero')
  t.strictSame(series[1], [null, 0, 0, 0, 0, 0])
})

t.test('30 days are kept at 10 min, as means', async t => {
  const history = await History.open(`${t.testdir()}/history`, silentLogger)
  t.teardown(() => history.close())
  for (let i = 0; i < 60; i++)
    await history.add(START_MS + i * 10_000, new Map([[lag, i < 30 ? 10 : 20]]))
  const nowMs = START_MS + 2 * DAY_MS
  await history.add(nowMs, new Map([[lag, 7]]))
  const old = await history.read([lag], START_MS, START_MS + HOUR_MS, nowMs)
  t.equal(old.stepMs, 600_000)
  t.strictSame(
    old.series[0]?.slice(0, 2).map(value => value && Math.round(value)),
    [15, null]
  )
  const fine = await history.read([lag], nowMs - HOUR_MS, nowMs, nowMs)
  t.equal(fine.series[0]?.at(-1), 7)

  await history.add(START_MS + 40 * DAY_MS, new Map())
  const gone = await history.read([lag], START_MS, START_MS + HOUR_MS, START_MS + 40 * DAY_MS)
  t.ok(gone.series[0]?.every(value => value === null))
})

t.test('the largest series of a day are found', async t => {
  const history = await History.open(`${t.testdir()}/history`, silentLogger)
  t.teardown(() => history.close())
  const figures = new Map([
    [seriesOf.topicIn('small'), 1],
    [seriesOf.topicIn('large'), 100],
    [lag, 1000]
  ])
  await history.add(START_MS + HOUR_MS, figures)
  const found = await history.top('topic', 'in', START_MS + 2 * HOUR_MS, 10)
  t.strictSame(
    found.map(({ name }) => name),
    ['large', 'small']
  )
})

t.test('a mean is that of the measured time, with its zeros', async t => {
  const history = await History.open(null, silentLogger)
  const brief = seriesOf.groupLag('brief')
  for (let i = 0; i < 120; i++)
    await history.add(START_MS + i * 10_000, new Map([[lag, 100]]).set(brief, i === 5 ? 600 : 0))
  await history.add(START_MS + DAY_MS + HOUR_MS, new Map([[lag, 9_000]]))
  const found = await history.top('group', 'lag', START_MS + DAY_MS - 600_000, 10)
  t.strictSame(
    found.map(({ name, mean }) => `${name} ${Math.round(mean)}`),
    ['billing 100', 'brief 5']
  )
})

t.test('Prometheus has the history', needs('prometheus'), async t => {
  const cluster = await startCluster(t, 1)
  const broker = await cluster.settled()
  await cluster.topic('Orders', 2)
  const metrics = await serveMetrics({
    host: '127.0.0.1',
    port: 0,
    logger: silentLogger,
    collect: () => broker.metrics()
  })
  t.teardown(() => metrics.close())
  const directory = newDirectory()
  mkdirSync(directory)
  const scrapes = [
    { job_name: 'brokers', static_configs: [{ targets: [`127.0.0.1:${metrics.port}`] }] }
  ]
  const config = { global: { scrape_interval: '1s' }, scrape_configs: scrapes }
  writeFileSync(`${directory}/prometheus.yml`, JSON.stringify(config))
  const [port] = await freePorts(1)
  const server = spawn(
    'prometheus',
    [
      `--config.file=${directory}/prometheus.yml`,
      `--storage.tsdb.path=${directory}/data`,
      `--web.listen-address=127.0.0.1:${port}`
    ],
    { stdio: 'ignore' }
  )
  const ended = once(server, 'exit')
  t.teardown(() => {
    server.kill('SIGKILL')
    return ended
  })
  const console = await openConsole(t, cluster.nameServer, {
    prometheus: `http://127.0.0.1:${port}`
  })
  t.equal((await console.fetch('/groups')).status, 200, 'whatever Prometheus does')

  const { got, consumer } = await consume(t, cluster, 'Orders', { group: 'billing' })
  const producer = await producerOf(t, cluster)
  const series = [
    seriesOf.brokerIn('b'),
    seriesOf.topicIn('Orders'),
    seriesOf.groupOut('billing'),
    seriesOf.topicIn('Nothing')
  ]
  const fields = new URLSearchParams({ series: series.join('\n') })
  for (let sent = 1; ; sent++) {
    await producer.send({ topic: 'Orders', body: 'x' })
    await got.reach(sent)
    const response = await console.fetch(`/api/history?${fields}`)
    const found = (await response.json()) as HistoryResponse
    const last = found.series?.map(({ values }) => values.findLast(value => value !== null))
    if (last?.slice(0, 3).every(value => (value ?? 0) > 0)) {
      t.equal(last[3], undefined)
      t.equal(found.series[0]!.values.length, 241, 'an hour in steps of 15 s')
      break
    }
    await new Promise(resolve => setTimeout(resolve, 300))
  }
  t.match(await console.json<Charts>('/charts'), { topics: [{ name: 'Orders' }] })

  await consumer.close()
  server.kill('SIGKILL')
  await ended
  const response = await console.fetch('/api/charts')
  t.equal(response.status, 502)
  t.match(await response.json(), { error: `Prometheus at 127.0.0.1:${port}` })
  t.equal((await console.fetch('/groups/billing')).status, 200)
})
