/**
 * Load for any MQTT 3.1.1 server:
 *
 *   node build/bench/loads/mqttLoad.js PORT [SECONDS] [PUBLISHERS] [WINDOW] [BYTES] [RATE] [PID]
 *   node build/bench/loads/mqttLoad.js PORT[,PORT ...] idle CONNECTIONS PID [SECONDS]
 *   node build/bench/loads/mqttLoad.js PORT away SESSIONS PID [RETURNING] [BROADCASTS]
 *
 * The first form publishes with QoS 1 to one QoS 1 subscriber, with WINDOW messages in flight per
 * publisher, or RATE messages a second in total. It prints the throughput and the latency of PUBACK
 * and delivery. The second form opens idle connections with one subscription each, which ping twice
 * a minute, and prints the memory growth of process PID. For SECONDS, it then reconnects lost
 * connections to the other ports. The third form creates offline sessions, publishes BROADCASTS
 * messages to all and one to each, and reconnects RETURNING of them at once. `gateways.sh` starts
 * the servers for all three.
 */
import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import process from 'node:process'
import { setTimeout as pause } from 'node:timers/promises'
import { cpuSeconds, peakMb, residentMb } from '../harness/processes.ts'

const [, , positions = '1883', first = '5', ...more] = process.argv
const ports = positions.split(',').map(Number)

const KEEP_ALIVE_SECONDS = 60
const PING_MS = 30_000
const PING_STEP_MS = 100
const IDLE_RETRY_MS = 2_000
/** Clients that make their sessions at the same time. */
const MAKING = 500

function text(value: string): Buffer {
  const bytes = Buffer.from(value)
  return Buffer.concat([Buffer.from([bytes.length >> 8, bytes.length & 255]), bytes])
}

function packet(type: number, ...parts: Buffer[]): Buffer {
  const body = Buffer.concat(parts)
  const length: number[] = []
  for (let left = body.length; ; ) {
    const part = left % 128
    left = Math.trunc(left / 128)
    length.push(left > 0 ? part | 128 : part)
    if (left === 0) break
  }
  return Buffer.concat([Buffer.from([type, ...length]), body])
}

/** Passes the packets of a connection on: their first byte, and their body. */
function read(socket: Socket, receive: (type: number, body: Buffer) => void): void {
  let rest = Buffer.alloc(0)
  socket.on('data', chunk => {
    const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
    let at = 0
    for (;;) {
      let length = 0
      let from = at + 1
      for (let shift = 0; from < bytes.length; shift += 7) {
        const byte = bytes[from++]!
        length |= (byte & 127) << shift
        if (byte < 128) break
        if (from === bytes.length) length = Number.POSITIVE_INFINITY
      }
      if (from === at + 1 || from + length > bytes.length) break
      receive(bytes[at]!, bytes.subarray(from, from + length))
      at = from + length
    }
    rest = Buffer.from(bytes.subarray(at))
  })
}

async function open(
  clientId: string,
  receive: (type: number, body: Buffer, socket: Socket) => void,
  localAddress = '127.0.0.1',
  port = ports[0]!,
  isClean = true
): Promise<Socket> {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true, localAddress })
  const connected = new Promise<void>((resolve, reject) => {
    socket.once('error', reject)
    socket.once('close', () => reject(new Error('closed')))
    read(socket, (type, body) => {
      if (type !== 0x20) receive(type, body, socket)
      else if (body[1] === 0) resolve()
      else reject(new Error(`refused with code ${body[1]}`))
    })
  })
  socket.write(
    packet(
      0x10,
      text('MQTT'),
      Buffer.from([4, isClean ? 2 : 0, 0, KEEP_ALIVE_SECONDS]),
      text(clientId)
    )
  )
  await connected
  return socket
}

function subscription(...filters: string[]): Buffer {
  const expected = filters.flatMap(filter => [text(filter), Buffer.from([1])])
  return packet(0x82, Buffer.from([0, 1]), ...expected)
}

/** Returns a client's address. The system finds free ports slowly when half of 28 000 are taken. */
function addressOf(client: number): string {
  return `127.${process.pid % 250}.${(process.pid >> 8) % 250}.${2 + Math.trunc(client / 5_000)}`
}

function percentile(sorted: readonly number[], share: number): string {
  return (sorted[Math.floor(sorted.length * share)] ?? 0).toFixed(1)
}

async function load(): Promise<void> {
  const [publishers = '8', window = '64', size = '256', rate = '0', pid] = more
  const topic = `Load/${process.pid}`
  const deliveries: number[] = []
  const responses: number[] = []
  let received = 0
  let stored = 0
  let isMeasured = false
  const subscriber = await open(`sub-${process.pid}`, (type, body) => {
    if (type >> 4 !== 3) return
    const idAt = 2 + body.readUInt16BE(0)
    received += 1
    if (isMeasured) deliveries.push(performance.now() - body.readDoubleBE(idAt + 2))
    subscriber.write(Buffer.from([0x40, 2, body[idAt]!, body[idAt + 1]!]))
  })
  subscriber.write(subscription(`${topic}/#`))
  await pause(500)
  const payload = Buffer.alloc(Number(size))
  const senders = await Promise.all(
    Array.from({ length: Number(publishers) }, async (_, i) => {
      const sent = new Float64Array(65_536)
      const name = text(`${topic}/${i}`)
      let id = 0
      const socket = await open(`pub-${process.pid}-${i}`, (type, body) => {
        if (type !== 0x40) return
        stored += 1
        if (isMeasured) responses.push(performance.now() - sent[body.readUInt16BE(0)]!)
        if (rate === '0') publish()
      })
      const publish = (): void => {
        id = (id % 65_535) + 1
        sent[id] = performance.now()
        payload.writeDoubleBE(sent[id]!, 0)
        socket.write(packet(0x32, name, Buffer.from([id >> 8, id & 255]), payload))
      }
      return publish
    })
  )
  let isOver = false
  if (rate === '0')
    for (const publish of senders) for (let i = 0; i < Number(window); i++) publish()
  else {
    const begunMs = performance.now()
    let count = 0
    const timer = setInterval(() => {
      const due = ((performance.now() - begunMs) / 1_000) * Number(rate)
      while (count < due && !isOver) senders[count++ % senders.length]!()
    }, 1)
    timer.unref()
  }
  await pause(2_000)
  isMeasured = true
  const before = { stored, received, ms: performance.now() }
  const cpuBefore = pid === undefined ? 0 : cpuSeconds(pid)
  await pause(Number(first) * 1_000)
  const seconds = (performance.now() - before.ms) / 1_000
  isMeasured = false
  isOver = true
  responses.sort((a, b) => a - b)
  deliveries.sort((a, b) => a - b)
  const perSecond = (count: number): number => Math.round(count / seconds)
  const cpu = pid === undefined ? 0 : cpuSeconds(pid) - cpuBefore
  console.log(
    `${perSecond(stored - before.stored)} stored/s, ${perSecond(received - before.received)} delivered/s; ` +
      `PUBACK p50 ${percentile(responses, 0.5)} p99 ${percentile(responses, 0.99)} ms; ` +
      `delivery p50 ${percentile(deliveries, 0.5)} p99 ${percentile(deliveries, 0.99)} ms` +
      (cpu > 0 ? `; ${((cpu * 1e6) / (stored - before.stored)).toFixed(1)} µs of CPU each` : '')
  )
  process.exit(0)
}

function memoryKiB(pid: string): number {
  return Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1])
}

async function idle(): Promise<void> {
  const [connections = '1000', pid = '', seconds = '0'] = more
  const count = Number(connections)
  const before = memoryKiB(pid)
  const begunMs = performance.now()
  const since = (ms: number): string => ((performance.now() - ms) / 1_000).toFixed(1)
  const sockets: Socket[] = []
  let lost = 0
  let lostMs = 0
  const add = async (i: number, position: number): Promise<void> => {
    try {
      const socket = await open(
        `idle-${process.pid}-${i}`,
        () => {},
        addressOf(i),
        ports[position % ports.length]
      )
      socket.write(subscription(`Idle/${process.pid}-${i}/#`))
      sockets[i] = socket
      socket.once('close', () => {
        if (lost++ === 0) lostMs = performance.now()
        void again(i, position + 1)
      })
    } catch {
      await pause(IDLE_RETRY_MS)
      await add(i, position + 1)
    }
  }
  const again = async (i: number, position: number): Promise<void> => {
    // Clients do not all reconnect at the same moment.
    await pause(Math.random() * IDLE_RETRY_MS)
    await add(i, position)
    if (--lost === 0) console.log(`all were connected again after ${since(lostMs)} s`)
  }
  const ping = Buffer.from([0xc0, 0])
  let next = 0
  // Evenly, as clients that have connected at different times.
  setInterval(() => {
    const end = ((performance.now() - begunMs) / PING_MS) * count
    for (; next < end; next++) sockets[next % count]?.write(ping)
  }, PING_STEP_MS)
  for (let at = 0; at < count; at += 200)
    await Promise.all(Array.from({ length: Math.min(200, count - at) }, (_, i) => add(at + i, 0)))
  console.log(`${count} connections after ${since(begunMs)} s`)
  await pause(5_000)
  const grown = memoryKiB(pid) - before
  console.log(`${(grown / count).toFixed(1)} KiB each, ${peakMb(pid)} MiB at most`)
  await pause(Number(seconds) * 1_000)
  process.exit(0)
}

async function away(): Promise<void> {
  const [sessions = '1000', pid = '', back = '10000', all = '20'] = more
  const count = Number(sessions)
  const returning = Math.min(Number(back), count)
  const broadcasts = Number(all)
  const fleet = `Fleet/${process.pid}`
  const device = (i: number, receive: Parameters<typeof open>[1]): Promise<Socket> =>
    open(`away-${process.pid}-${i}`, receive, addressOf(i), ports[0], false)
  const phase = async (name: string, run: () => Promise<unknown>): Promise<void> => {
    const before = { ms: performance.now(), cpu: cpuSeconds(pid) }
    await run()
    const seconds = ((performance.now() - before.ms) / 1_000).toFixed(1)
    const cpu = (cpuSeconds(pid) - before.cpu).toFixed(1)
    const memory = `${residentMb(pid)} MiB, ${peakMb(pid)} at most`
    console.log(`${name}: ${seconds} s, ${cpu} s of CPU, ${memory}`)
  }
  let acknowledged = (): void => {}
  const publisher = await open(`pub-${process.pid}`, type => type === 0x40 && acknowledged())
  const publish = (topics: readonly string[]): Promise<void> =>
    new Promise(resolve => {
      let left = topics.length
      acknowledged = () => --left === 0 && resolve()
      for (const [at, topic] of topics.entries())
        publisher.write(packet(0x32, text(topic), Buffer.from([1, at]), Buffer.alloc(256)))
    })
  setInterval(() => publisher.write(Buffer.from([0xc0, 0])), PING_MS)
  let next = 0
  const make = async (): Promise<void> => {
    for (let i = next++; i < count; i = next++) {
      const socket = await device(i, (_suback, _body, own) => own.end(Buffer.from([0xe0, 0])))
      socket.write(subscription(`${fleet}/${i}/#`, `${fleet}/all`))
      await new Promise(resolve => socket.once('close', resolve))
    }
  }
  await publish([`${fleet}/first`])
  await phase(`${count} sessions made`, () => Promise.all(Array.from({ length: MAKING }, make)))
  await phase(`${broadcasts} messages for all, one for each`, async () => {
    const topics = Array.from({ length: count }, (_, i) => `${fleet}/${i}/set`)
    const gap = Math.floor(count / broadcasts)
    for (let i = broadcasts - 1; i >= 0; i--) topics.splice(i * gap, 0, `${fleet}/all`)
    for (let at = 0; at < topics.length; at += 250) await publish(topics.slice(at, at + 250))
    // The server may store the changed sessions later.
    await pause(5_000)
  })
  const comeBack = (i: number): Promise<void> =>
    new Promise((resolve, reject) => {
      let left = broadcasts + 1
      device(i, (_publish, body, socket) => {
        const idAt = 2 + body.readUInt16BE(0)
        socket.write(Buffer.from([0x40, 2, body[idAt]!, body[idAt + 1]!]))
        if (--left === 0) resolve()
      }).catch(reject)
    })
  await phase(`${returning} are back with all their messages`, () =>
    Promise.all(
      Array.from({ length: returning }, (_, i) => comeBack(Math.floor((i * count) / returning)))
    )
  )
  process.exit(0)
}

await (first === 'idle' ? idle() : first === 'away' ? away() : load())
