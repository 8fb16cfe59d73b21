// tier: thorough (starts a cluster and a console)
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { Operator } from '../admin/apply/operator.ts'
import { startCluster } from '../client/cluster.ts'
import { openConsole } from './console.ts'

t.test("the console's export and import", async t => {
  const cluster = await startCluster(t, 1)
  const broker = await cluster.settled()
  const console = await openConsole(t, cluster.nameServer)
  const operator = new Operator(cluster.nameServer)
  const place = 'C'
  const imported = async (file: string, query = '', more = {}) => {
    const response = await console.post(`importFile${query}`, { place, file, ...more })
    return { status: response.status, text: await response.text() }
  }
  await operator.applied(
    'topics: { Orders: { queues: 2 } }\nconsumerGroups: { billing: { protected: true } }'
  )
  const file = await console.text('/api/export?place=C')

  t.test('a deleted topic and a deleted protected group come back', async t => {
    await operator.output('deleteTopic -c C -t Orders')
    await operator.output('deleteSubGroup -c C -g billing')
    t.equal((await imported(file)).status, 200)
    t.equal(await console.text('/api/export?place=C'), file)
  })

  t.test('an import lists what changes, resumes no group, and hides no message', async t => {
    await operator.applied(
      'topics: { Orders: { queues: 4, retentionHours: 1 } }\nconsumerGroups: { billing: { paused: true } }'
    )
    await operator.output('sendMessage -t Orders -p body -b b -i 3')
    const { text } = await imported(file, '?preview=1')
    t.match(text, 'Topic Orders is changed: queues: 4 -> 2; retentionHours: 1 -> default')
    t.match(text, 'billing keeps what the file omits: paused: true')
    t.equal((await imported(file)).status, 200)
    t.match(broker.topics.find('Orders'), { writeQueueNums: 2, readQueueNums: 4 })
    t.notOk(broker.topics.find('Orders')?.attributes?.['reserve.time'])
    t.equal(broker.groups.find('billing')?.consumeEnable, false)
    const short = 'topics: { Orders: { retentionHours: 1 } }'
    t.match((await imported(short, '?preview=1')).text, 'Nothing is imported unless')
    t.match((await imported(short)).text, 'nothing was changed')
    t.equal((await imported(short, '', { allowDataLoss: true })).status, 200)
  })

  t.test('a confirmation of a plan that has changed meanwhile is not carried out', async t => {
    const submit = async (fields: Record<string, string>): Promise<string> => {
      const body = new URLSearchParams({
        place,
        file: 'consumerGroups: { billing: { retries: 2 } }',
        ...fields
      })
      return (await console.fetch('/actions/importFile', { method: 'POST', body })).text()
    }
    const hidden = [...(await submit({})).matchAll(/type="hidden" name="(\w+)" value="([^"]*)"/g)]
    const fields = Object.fromEntries(
      hidden.map(([, key, value]) => [key!, value!.replaceAll('&quot;', '"')])
    )
    await operator.applied('consumerGroups: { billing: { retries: 9 } }')
    t.match(await submit({ ...fields, confirmed: 'yes' }), /in the meantime.*retries: 9 -&gt; 2/s)
    t.equal(broker.groups.find('billing')?.retryMaxTimes, 9)
    t.match(
      await submit({ file: 'topics: { A: { queus: 1 } }' }),
      /role="alert">The file cannot be imported: line 1: .*Did you mean queues/
    )
  })

  t.test('another JSON object, and an export without a cluster, are errors', async t => {
    for (const text of ['{}', '{"a":1}', '[1]']) t.equal((await imported(text)).status, 409, text)
    t.equal((await console.fetch('/api/export')).status, 409)
    t.equal((await console.fetch('/api/export?place=Other')).status, 404)
  })

  t.test('an import reads no password file, and leaves no password on the disk', async t => {
    const passwordFile = join(operator.directory, 'private.txt')
    writeFileSync(passwordFile, 'private')
    const users = { reader: { passwordFile }, shop: { password: 'top-secret' } }
    t.match((await imported(JSON.stringify({ users }))).text, 'reader is not created')
    t.notOk(broker.auth.user('reader'))
    t.equal(broker.auth.user('shop')?.password, 'top-secret')
    for (const entry of readdirSync(console.directory, { withFileTypes: true }))
      if (entry.isFile())
        t.notMatch(readFileSync(join(console.directory, entry.name), 'utf8'), 'top-secret')
  })
})
