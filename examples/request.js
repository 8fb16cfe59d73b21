// Asks a question, and gets what another program's function returns.
import { connect, topic } from 'ledgermq'
import { z } from 'zod'

const PriceAsked = topic('ExamplePrices', z.object({ article: z.string() }))
const Price = z.object({ price: z.number() })

const mq = await connect()
await mq.respond(PriceAsked, { group: 'example_prices', replySchema: Price }, ({ article }) => {
  if (article !== 'tea') throw new Error(`there is no ${article}`)
  return { price: 5 }
})

const { price } = await mq.request(PriceAsked, { article: 'tea' }, Price, { timeoutMs: 10_000 })
console.log(`tea costs ${price}`)
try {
  await mq.request(PriceAsked, { article: 'gold' }, Price, { timeoutMs: 10_000 })
} catch (error) {
  console.log(String(error))
}
await mq.close()
