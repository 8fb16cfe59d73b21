// A message is redelivered if its handler throws. If retries do not help, it is dead-lettered with
// the reason, and can be resent once the cause is fixed.
import { connect, DeadLetter, RetryLater } from 'ledgermq'

const mq = await connect()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void mq.close())

let isRepaired = false
await mq.consume('ExampleBills', { group: 'example_bills', retries: 5 }, (bill, { attempt }) => {
  console.log(`${bill}, delivery ${attempt}`)
  if (bill === 'late' && attempt === 1) throw new RetryLater({ afterMs: 500 })
  if (bill === 'wrong' && !isRepaired) throw new DeadLetter('nobody has this address')
})
mq.on('deadLetter', () => void sendDeadLettersAgain())
for (const bill of ['good', 'late', 'wrong']) await mq.send('ExampleBills', bill)

async function sendDeadLettersAgain() {
  isRepaired = true
  for await (const { message, reason, resend } of mq.deadLetters('example_bills')) {
    console.log(`dead letter ${message.json()}: ${reason}`)
    await resend()
  }
}
