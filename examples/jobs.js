// A shop's background work: orders are billed in order, and each bill sends its mail exactly once.
// It needs LedgerMQ's brokers. docs/guides/node/jobs.md explains each option.
import { connect, topic } from 'ledgermq'
import { z } from 'zod'

const Orders = topic('ShopOrders', z.object({ id: z.number(), customer: z.string() }), {
  orderBy: 'key'
})
const Mails = topic('ShopMails', z.string(), { priorities: 10 })
const Upkeep = topic('ShopUpkeep', z.string(), { queues: 1 })

const mq = await connect()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void mq.close())

// Jobs that wait can be inspected, cancelled and hastened.
await mq.send(Mails, 'newsletter')
await mq.send(Mails, 'password reset', { priority: 9 })
const mistake = await mq.send(Mails, 'wrong price')
const reminder = await mq.send(Mails, 'reminder', { delayMs: 86_400_000 })
console.log('cancelled in time:', (await mq.cancel(Mails, { messageId: mistake.messageId })).inTime)
console.log('the reminder is', (await mq.state(Mails, reminder.messageId))?.state)
console.log('delayed:', (await mq.delayed(Mails)).map(({ value }) => value).join())
const { waiting, delayed } = await mq.counts(Mails, 'shop_mailer')
console.log(`${waiting} mails wait, ${delayed} is delayed`)
await mq.deliverNow(Mails, { messageId: reminder.messageId })

// Three requests each, and one run each.
for (const draft of [1, 2, 3]) {
  await mq.send(Upkeep, 'rebuild the index', {
    deduplicationKey: 'index',
    uniqueWhileWaiting: true
  })
  await mq.send(Upkeep, `save draft ${draft}`, { deduplicationKey: 'draft', debounceMs: 2_000 })
}

// The brokers send these ticks. The second job ends after its first one.
await mq.every('0 0 3 * * ?', Upkeep, 'nightly report', {
  key: 'report',
  timeZone: 'Europe/Berlin',
  missedTicks: 'once'
})
const startDate = Date.now() + 2_000
await mq.every({ everyMs: 60_000 }, Upkeep, 'warm the cache', {
  key: 'cache',
  startDate,
  endDate: startDate + 30_000
})
await mq.consume(Upkeep, { group: 'shop_upkeep' }, task => console.log('upkeep:', task))

// However many instances run, the mail server sees one connection and ten mails a second.
await mq.consume(Mails, { group: 'shop_mailer', globalConcurrency: 1, ratePerSecond: 10 }, mail =>
  console.log('mail:', mail)
)

await mq.consume(
  Orders,
  { group: 'shop_billing', retries: 5, backoff: { type: 'exponential', delayMs: 200 } },
  async (order, { attempt, complete }) => {
    if (order.id === 1 && attempt === 1) throw new Error('the bank is busy')
    await complete({ send: [{ topic: Mails, value: `invoice ${order.id}`, priority: 5 }] })
  }
)
for (const id of [1, 2]) await mq.send(Orders, { id, customer: 'ada' }, { shardingKey: 'ada' })
