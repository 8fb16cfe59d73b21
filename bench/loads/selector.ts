/**
 * Measures how long a JMS consumer with a selector waits for a message that follows non-matching
 * ones:
 *
 *   node build/bench/loads/selector.js PORT PID [UNWANTED] [ROUNDS]
 *
 * PORT and PID are those of any AMQP 1.0 server. Each round uses a new queue.
 */
import { once } from 'node:events'
import process from 'node:process'
import rhea from 'rhea'
import { cpuSeconds } from '../harness/processes.ts'

const [, , port = '5672', pid = '', count = '10000', rounds = '3'] = process.argv
const unwanted = Number(count)
const connection = rhea.connect({ host: '127.0.0.1', port: Number(port), username: 'anonymous' })

async function fill(address: string): Promise<void> {
  const sender = connection.open_sender(address)
  const body = 'x'.repeat(256)
  let sent = 0
  let accepted = 0
  sender.on('sendable', () => {
    for (; sent <= unwanted && sender.sendable(); sent++)
      sender.send({
        durable: true,
        message_id: `ID:${address}-${sent}`,
        application_properties: { kind: sent < unwanted ? 'other' : 'mine', number: sent },
        body
      })
  })
  await new Promise<void>(resolve =>
    sender.on('accepted', () => ++accepted > unwanted && resolve())
  )
}

for (let round = 0; round < Number(rounds); round++) {
  const address = `selector-${process.pid}-${round}`
  await fill(address)
  const before = { ms: performance.now(), cpu: cpuSeconds(pid) }
  const filter = rhea.filter.selector("kind = 'mine'")
  await once(connection.open_receiver({ source: { address, filter } }), 'message')
  const tookMs = Math.round(performance.now() - before.ms)
  const cpuMs = Math.round((cpuSeconds(pid) - before.cpu) * 1_000)
  console.log(`behind ${unwanted} unwanted messages: ${tookMs} ms, ${cpuMs} ms of the server's CPU`)
}
process.exit(0)
