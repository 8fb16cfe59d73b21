// A shop's background jobs. It needs LedgerMQ's brokers; docs/guides/node/jobs.md explains each option.
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, topic } from 'ledgermq'
import { z } from 'zod'

const MINUTE_MS = 60_000
const DAY_MS = 86_400_000

// Each topic is created with its features at first use.
const Order = z.object({ id: z.number(), event: z.string() })
const Orders = topic('ShopOrders', Order, { orderBy: 'key' })
const Mails = topic('ShopMails', z.string(), { priorities: 10 })
const Stock = topic('ShopStock', z.number(), { compacted: true })
const Tasks = topic('ShopTasks', z.string(), { queues: 1 })
const Reports = topic('ShopReports', z.string())

const mq = await connect()
await shipOrder()
await sendMails()
await updateCatalog()
await scheduleReports()
await mq.close()

/** Handles an order's events in order. Shipping it starts the next jobs exactly once. */
async function shipOrder() {
  await mq.consume(Orders, { group: 'shop_orders' }, async (order, { complete }) => {
    console.log(`order ${order.id} is ${order.event}`)
    if (order.event !== 'shipped') return
    await complete({
      send: [
        { topic: Mails, value: 'your parcel is on its way', priority: 5 },
        { topic: Mails, value: 'please review us', delayMs: DAY_MS, keys: `review-${order.id}` },
        { topic: Stock, value: 4, keys: 'lamp' }
      ]
    })
  })
  for (const event of ['placed', 'paid', 'shipped'])
    await mq.send(Orders, { id: 17, event }, { shardingKey: 'order-17' })
  await drained(Orders, 'shop_orders')
}

/** Sends urgent mails first, over one connection and at ten a second, however many instances run. */
async function sendMails() {
  const newsletter = await mq.send(Mails, 'newsletter')
  const mistake = await mq.send(Mails, 'wrong price')
  await mq.send(Mails, 'password reset', { priority: 9 })

  const group = 'shop_mailer'
  const { waiting, delayed } = await mq.counts(Mails, group)
  console.log(`${waiting} mails wait, ${delayed} is delayed`)
  for (const { value } of await mq.delayed(Mails)) console.log('delayed:', value)
  for (const selector of [{ messageId: mistake.messageId }, { key: 'review-17' }])
    console.log('cancelled in time:', (await mq.cancel(Mails, selector)).inTime)

  await mq.consume(
    Mails,
    {
      group,
      globalConcurrency: 1,
      ratePerSecond: 10,
      retries: 5,
      backoff: { type: 'exponential', delayMs: 10 * MINUTE_MS }
    },
    (mail, { attempt }) => {
      if (mail === 'newsletter' && attempt === 1) throw new Error('the mailbox is full')
      console.log('mail:', mail)
    }
  )
  while ((await mq.state(Mails, newsletter.messageId))?.state !== 'retrying') await sleep(100)
  for (const { value, reason, messageId } of await mq.retrying(Mails, group)) {
    console.log(`retrying: ${value}, because ${reason}`)
    await mq.deliverNow(Mails, { messageId })
  }
  while ((await mq.state(Mails, newsletter.messageId))?.state !== 'completed') await sleep(100)
}

/** Three edits cause one rebuild of the index, and one save with the last text. */
async function updateCatalog() {
  const draft = { deduplicationKey: 'draft' }
  for (const title of ['L', 'La', 'Lamp']) {
    await mq.send(Tasks, 'rebuild the index', {
      deduplicationKey: 'index',
      uniqueWhileWaiting: true
    })
    await mq.send(Tasks, `save ${title}`, { ...draft, debounceMs: MINUTE_MS })
  }
  await mq.consume(Tasks, { group: 'shop_tasks', concurrency: 1 }, task =>
    console.log('task:', task)
  )
  await mq.deliverNow(Tasks, draft) // the editor was closed
  await drained(Tasks, 'shop_tasks')
}

/** The brokers send the ticks, even while this program is not running. */
async function scheduleReports() {
  await mq.every('0 0 3 * * ?', Reports, 'sales', {
    name: 'sales',
    timeZone: 'Europe/Berlin',
    missedTicks: 'once'
  })
  const sale = { name: 'visitors', startDate: Date.now(), endDate: Date.now() + DAY_MS }
  await mq.every({ everyMs: 500 }, Reports, 'visitors', { ...sale, missedTicks: 'skip' })
  for (const { name, cron } of await mq.repeatingJobs(Reports)) console.log(`${name}: ${cron}`)

  await new Promise(ticked => mq.consume(Reports, { group: 'shop_reports' }, ticked))
  console.log('the first report is due')
  for (const name of ['sales', 'visitors']) await mq.removeRepeatingJob(Reports, name)
}

/**
 * @param {import('ledgermq').AnyTopic} jobs
 * @param {string} group
 */
async function drained(jobs, group) {
  for (;;) {
    const { waiting, running } = await mq.counts(jobs, group)
    if (waiting + running === 0) return
    await sleep(100)
  }
}
