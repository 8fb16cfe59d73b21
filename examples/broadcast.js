// Every member receives every message. Each stores its offsets in a file, which it finds again by
// its name.
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from 'ledgermq'

// In production: a folder that outlives the process, so that a member goes on where it was.
const offsetDirectory = await mkdtemp(join(tmpdir(), 'offsets-'))
const members = await Promise.all(['one', 'two'].map(instanceName => connect({ instanceName })))
for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, async () => {
    await Promise.all(members.map(mq => mq.close()))
    await rm(offsetDirectory, { recursive: true })
  })
}

await members[0]?.send('ExampleNews', 'news')
for (const [index, mq] of members.entries()) {
  await mq.consume(
    'ExampleNews',
    { group: 'example_news', messageModel: 'broadcasting', offsetDirectory, consumeFrom: 'first' },
    text => console.log(`member ${index + 1} got ${text}`)
  )
}
