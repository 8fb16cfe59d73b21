/**
 * Load for any AMQP 1.0 server: one producer and one consumer on a new queue.
 *
 *   node build/bench/loads/amqpLoad.js PORT PID [MESSAGES] [BYTES] [both|send]
 *
 * Prints messages a second, and the CPU time of process PID for a message that is sent, received
 * and accepted; with `send` there is no consumer.
 */
import process from 'node:process'
import rhea from 'rhea'
import { cpuSeconds } from '../harness/processes.ts'

/** Messages between the producer and the consumer. */
const WINDOW = 1_000

const [, , port = '5672', pid = '', count = '50000', size = '256', mode = 'both'] = process.argv
const messages = Number(count)
const address = `load-${process.pid}`
const open = () => rhea.connect({ host: '127.0.0.1', port: Number(port), username: 'anonymous' })
const sender = open().open_sender(address)
const body = rhea.message.data_section(Buffer.alloc(Number(size)))
let sent = 0
let received = 0
let before = { ms: 0, cpu: 0 }

function send(): void {
  // The first message is alone and not measured: it waits for the new queue.
  const limit = received === 0 ? 1 : Math.min(messages + 1, received + WINDOW)
  for (; sent < limit && sender.sendable(); sent++)
    sender.send({ durable: true, message_id: `ID:${address}-${sent}`, body })
}

sender.on('sendable', send)
sender.on('rejected', () => {
  throw new Error('the server rejected a message')
})
if (mode === 'send') sender.on('accepted', arrived)
else open().open_receiver({ source: address, credit_window: WINDOW }).on('message', arrived)

function arrived(): void {
  if (++received === 1) before = { ms: performance.now(), cpu: cpuSeconds(pid) }
  send()
  if (received !== messages + 1) return
  const perSecond = Math.round((messages * 1_000) / (performance.now() - before.ms))
  const cpuUs = (((cpuSeconds(pid) - before.cpu) / messages) * 1e6).toFixed(1)
  console.log(`${perSecond} messages a second, ${cpuUs} µs of the server's CPU for each`)
  // The last outcomes leave first.
  setTimeout(() => process.exit(0), 100)
}
