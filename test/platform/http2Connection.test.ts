// tier: default
import { EventEmitter } from 'node:events'
import t from 'tap'
import { resetLimitFor } from '../../src/platform/http/cancellations.ts'
import { Http2Connection } from '../../src/platform/http/http2Connection.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

t.test('only the response to a later ping confirms output', async t => {
  const pings: ((error: Error | null) => void)[] = []
  const session = Object.assign(new EventEmitter(), { ping: pings.push.bind(pings) })
  const socket = { remoteAddress: '10.0.0.1' }
  const limits = { streamWindowBytes: 65_535, resets: resetLimitFor(100) }
  const connection = new Http2Connection(socket as never, session as never, new FakeClock(), limits)
  const confirmed: number[] = []
  const write = (n: number): void => connection.confirmOutput(() => confirmed.push(n))
  for (const n of [1, 2, 3]) write(n)
  pings.shift()!(null)
  t.same(confirmed, [1])
  write(4)
  pings.shift()!(null)
  pings.shift()!(new Error('the connection broke'))
  t.same([confirmed, pings], [[1, 2, 3], []])
})

t.test('a silent client stays as long as it takes output', async t => {
  const clock = new FakeClock()
  const session = Object.assign(new EventEmitter(), { ping() {}, destroy() {} })
  const counters = { bytesRead: 0, bytesWritten: 1_000_000, writableLength: 1_000_000 }
  let isDestroyed = false
  const destroy = (): void => {
    isDestroyed = true
  }
  const socket = { remoteAddress: '10.0.0.1', ...counters, destroy }
  const limits = { streamWindowBytes: 65_535, resets: resetLimitFor(100) }
  const connection = new Http2Connection(socket as never, session as never, clock, limits)
  session.emit('remoteSettings')
  connection.streamOpened()
  const run = (seconds: number, bytesPerSecond: number): boolean => {
    for (let second = 0; second < seconds; second++) {
      clock.advance(1_000)
      socket.writableLength -= bytesPerSecond
      connection.check(120_000)
    }
    return isDestroyed
  }
  t.same([run(600, 1_000), run(61, 0)], [false, true])
})
