/** The application that clients.ts describes, with `ali-ons`. It has only one kind of consumer. */
import { createRequire } from 'node:module'
import { setTimeout as pause } from 'node:timers/promises'

const REFUSED_EVERY = 5
const REFUSAL_MS = 1000

const [packages, prefix, kind] = process.argv.slice(2)
// The package lies outside of this repository.
const { Consumer, Message, Producer } = createRequire(packages)('ali-ons')
const { env } = process
const topic = prefix + kind
const common = {
  nameSrv: env.NAMESRV_ADDR.split(';'),
  accessKey: env.ACCESS_KEY,
  secretKey: env.SECRET_KEY,
  // It is required, but used only to look up name servers.
  httpclient: {},
  logger: { debug() {}, info() {}, warn() {}, error: console.error }
}
const report = error => console.error(new Date(), error.message)

const refused = new Set()
const consumer = new Consumer({ ...common, consumerGroup: topic }).on('error', report)
consumer.subscribe(topic, env.FILTER, async ({ body }) => {
  const number = Number(body.toString())
  const isRefused = number % REFUSED_EVERY === 0 && !refused.has(number)
  console.log(`${isRefused ? 'refused' : 'got'} ${kind} ${number}`)
  if (!isRefused) return
  refused.add(number)
  await pause(REFUSAL_MS)
  // The client takes `ACTION_RETRY` for success if the message is a retry.
  throw new Error('refused')
})

const producer = new Producer({ ...common, producerGroup: topic }).on('error', report)
for (let number = Number(env.FIRST_NUMBER); ; number++) {
  const result = await producer.send(new Message(topic, env.TAG, String(number))).catch(report)
  console.log(`${result?.sendStatus === 'SEND_OK' ? 'sent' : 'failed'} ${kind} ${number}`)
  await pause(Number(env.PAUSE_MS))
}
