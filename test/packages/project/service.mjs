// An application as it is bundled, or run with few permissions. Its argument is a name server.
import { ClientError, connect, RetryLater } from 'ledgermq-client'
import { PushConsumer } from 'ledgermq-client/rocketmq'

class Settings {
  tag = 'new'
  unrelated = true
}

async function main() {
  const mq = await connect(process.argv[2], { retryWithinMs: 60_000 })
  const name = `service${process.pid}`
  const refusal = await mq.send(name, 0, { shardingKye: 'new' }).catch(error => error)
  if (!(refusal instanceof ClientError) || !/use shardingKey/.test(refusal.message))
    throw new Error(`a misspelt option gave ${refusal.message}`)
  await mq.send(name, { hello: 'world', padding: 'x'.repeat(5_000) }, new Settings())
  const consumer = await mq.consume(
    name,
    { group: name, tags: 'new' },
    async ({ hello }, { attempt }) => {
      if (attempt === 1) throw new RetryLater({ afterMs: 1 })
      console.log(JSON.stringify({ hello }))
      await mq.close()
    }
  )
  if (!(consumer instanceof PushConsumer)) throw new Error('the bundle has two copies of a class')
}

void main()
