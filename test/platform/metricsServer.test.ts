// tier: default
import { get, type IncomingHttpHeaders } from 'node:http'
import { gunzipSync } from 'node:zlib'
import t, { type Test } from 'tap'
import { type MetricFamily, serveMetrics, silentLogger } from '../../src/platform/index.ts'

const families: MetricFamily[] = [
  {
    name: 'sent_total',
    help: 'What was sent',
    type: 'counter',
    values: [
      { labels: { topic: 'a"b\\c\nd' }, value: 3 },
      { labels: { topic: 'e' }, value: 0.5 }
    ]
  },
  {
    name: 'took',
    help: 'Times',
    type: 'histogram',
    values: [
      { metricName: 'took_bucket', labels: { le: '1.0' }, value: 1 },
      { metricName: 'took_bucket', labels: { le: '+Inf' }, value: 2 },
      { metricName: 'took_sum', labels: {}, value: 7 },
      { metricName: 'took_count', labels: {}, value: 2 }
    ]
  },
  { name: 'open', help: 'Open ones', type: 'gauge', values: [] }
]

const text = `# HELP sent_total What was sent
# TYPE sent_total counter
sent_total{topic="a\\"b\\\\c\\nd"} 3
sent_total{topic="e"} 0.5

# HELP took Times
# TYPE took histogram
took_bucket{le="1.0"} 1
took_bucket{le="+Inf"} 2
took_sum 7
took_count 2

# HELP open Open ones
# TYPE open gauge
`

async function serve(t: Test, collect: () => Promise<readonly MetricFamily[]>): Promise<number> {
  const server = await serveMetrics({ host: '127.0.0.1', port: 0, logger: silentLogger, collect })
  t.teardown(() => server.close())
  return server.port
}

function invoke(
  port: number,
  path: string,
  headers: Record<string, string> = {}
): Promise<{ status: number; headers: IncomingHttpHeaders; body: Buffer }> {
  return new Promise((resolve, reject) => {
    get({ host: '127.0.0.1', port, path, headers }, response => {
      const chunks: Buffer[] = []
      response.on('data', chunk => chunks.push(chunk))
      response.on('end', () =>
        resolve({
          status: response.statusCode!,
          headers: response.headers,
          body: Buffer.concat(chunks)
        })
      )
    }).on('error', reject)
  })
}

t.test(
  'metrics are served in the text format of Prometheus, compressed when it may be',
  async t => {
    const port = await serve(t, async () => families)
    const plain = await invoke(port, '/metrics?x=1')
    t.equal(plain.status, 200)
    t.equal(plain.headers['content-type'], 'text/plain; version=0.0.4; charset=utf-8')
    t.ok(plain.body.toString().startsWith(text))
    t.match(plain.body.toString(), /^process_resident_memory_bytes \d+$/m)
    const packed = await invoke(port, '/', { 'accept-encoding': 'deflate, gzip;q=1' })
    t.equal(packed.headers['content-encoding'], 'gzip')
    t.ok(gunzipSync(packed.body).toString().startsWith(text))
    t.equal((await invoke(port, '/other')).status, 404)
  }
)

t.test('a failure is reported to the requester, and the next request is served', async t => {
  let asked = 0
  const port = await serve(t, async () => {
    asked += 1
    if (asked === 1) throw new Error('the disk is gone')
    return families
  })
  const failed = await invoke(port, '/metrics')
  t.strictSame([failed.status, failed.body.toString()], [500, 'the disk is gone'])
  t.equal((await invoke(port, '/metrics')).status, 200)
})

t.test('requests at the same time are worked on one after the other', async t => {
  let now = 0
  let most = 0
  const port = await serve(t, async () => {
    most = Math.max(most, ++now)
    await new Promise(resolve => setImmediate(resolve))
    now -= 1
    return families
  })
  const responses = await Promise.all(Array.from({ length: 8 }, () => invoke(port, '/metrics')))
  t.ok(responses.every(({ status }) => status === 200))
  t.equal(most, 1)
})

t.test('a port that is taken is rejected with the reason', async t => {
  const port = await serve(t, async () => families)
  const second = serveMetrics({
    host: '127.0.0.1',
    port,
    logger: silentLogger,
    collect: async () => families
  })
  await t.rejects(second, { code: 'EADDRINUSE' })
})
