// tier: default; needs: disk
import { spawn, spawnSync } from 'node:child_process'
import { chmodSync, lstatSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { setTimeout as sleep } from 'node:timers/promises'
import t, { type Test } from 'tap'
import {
  clientConnectionsMax,
  createRealPlatform,
  type Network,
  OwnPorts,
  type ReceiveBuffer,
  type Socket
} from '../../src/platform/index.ts'
import { spaceOf } from '../../src/platform/real/diskSpace.ts'
import { orderAddresses } from '../../src/platform/real/realNetwork.ts'
import { diskSuite } from '../helpers/diskSuite.ts'

const platform = createRealPlatform()

/** One small buffer for all incoming data. */
function chunks(take: (chunk: Buffer) => void): ReceiveBuffer {
  const capacity = Buffer.alloc(1000)
  return { nextSpace: () => capacity, received: bytes => take(capacity.subarray(0, bytes)) }
}

t.test('real disk', async t => {
  diskSuite(t, async t => ({ disk: platform.disk, root: t.testdir() }))

  t.test('space that the file system keeps back is neither used nor free', async t => {
    const space = spaceOf({ blocks: 1_000, bfree: 800, bavail: 300 }, 4_096)
    t.strictSame(space, { totalBytes: 500 * 4_096, freeBytes: 300 * 4_096 }, '200 of 500 are used')
    const { totalBytes, freeBytes } = await platform.disk.space(t.testdir())
    t.ok(freeBytes > 0 && freeBytes <= totalBytes)
  })

  t.test('a new file has its final identity, because a copy may reuse its inode', async t => {
    const file = join(t.testdir(), 'state')
    writeFileSync(file, '')
    const first = await platform.disk.identity(file)
    // File times advance with the kernel's tick.
    await sleep(20)
    writeFileSync(file, 'changed')
    t.equal(await platform.disk.identity(file), first)
  })

  t.test('a file that is replaced behind a symbolic link keeps its mode, and the link', async t => {
    const folder = t.testdir({ 'real.conf': 'a=1' })
    const file = join(folder, 'real.conf')
    const link = join(folder, 'link.conf')
    chmodSync(file, 0o600)
    symlinkSync('real.conf', link)
    await platform.disk.writeFileAtomic(link, Buffer.from('a=2'))
    t.ok(lstatSync(link).isSymbolicLink())
    t.equal(readFileSync(file, 'utf8'), 'a=2')
    t.equal(statSync(file).mode & 0o777, 0o600)
  })
})

t.test("the open file limit matches the shell's", t => {
  const reported = spawnSync('sh', ['-c', 'ulimit -n'], { encoding: 'utf8' }).stdout.trim()
  const { openFilesMax } = platform.host
  if (process.platform !== 'linux') t.equal(openFilesMax(), 2_048, 'where it is not known')
  else if (reported === 'unlimited') t.ok(openFilesMax() > 1e9)
  else t.equal(openFilesMax(), Number(reported))
  t.end()
})

t.test('a server without a store has descriptors for more clients', t => {
  const host = { ...platform.host, openFilesMax: () => 20_000 }
  t.equal(clientConnectionsMax(host), 14_488)
  t.equal(clientConnectionsMax(host, 0), 19_488)
  t.end()
})

function socketSuite(t: Test, network: Network): void {
  /** A connection to a server that handles it with `onConnection`. */
  async function pair(t: Test, onConnection: (socket: Socket) => void): Promise<Socket> {
    const listener = await network.listen({ host: '127.0.0.1', port: 0 }, onConnection)
    const socket = network.connect({ host: '127.0.0.1', port: listener.port, timeoutMs: 30_000 })
    t.after(async () => {
      socket.destroy()
      await listener.close()
    })
    return socket
  }

  t.test('buffers of one write arrive in order', async t => {
    const received: Buffer[] = []
    let ended: () => void = () => {}
    const end = new Promise<void>(resolve => {
      ended = resolve
    })
    const socket = await pair(t, server => {
      server.onData(chunks(chunk => received.push(Buffer.from(chunk))))
      server.onClose(error => {
        t.equal(error, null)
        ended()
      })
      t.equal(server.remoteAddress, '127.0.0.1')
    })
    socket.write([Buffer.from('one '), Buffer.from('two '), Buffer.from('three')])
    socket.end()
    await end
    t.equal(Buffer.concat(received).toString(), 'one two three')
  })

  t.test("incoming data is written to the receiver's buffer, up to its free space", async t => {
    const sent = Buffer.alloc(3_000_000, 'some bytes, over and over; ')
    const received = Buffer.alloc(sent.length)
    let end = 0
    let pauses = 0
    let largest = 0
    let done: () => void = () => {}
    const whole = new Promise<void>(resolve => {
      done = resolve
    })
    const socket = await pair(t, server => {
      server.onData({
        nextSpace: () => received.subarray(end, end + 100_000),
        received: bytes => {
          end += bytes
          largest = Math.max(largest, bytes)
          if (end > (pauses + 1) * 500_000) {
            pauses += 1
            server.pause()
            setImmediate(() => server.resume())
          }
        }
      })
      server.onClose(() => done())
    })
    socket.onData(chunks(() => {}))
    socket.write([sent])
    socket.end()
    await whole
    t.equal(end, sent.length)
    t.ok(received.equals(sent))
    t.ok(pauses > 3, `${pauses} pauses`)
    t.ok(largest > 65_536, `${largest} bytes at once: no read goes through memory of Node.js`)
  })

  t.test('a write above the high-water mark signals backpressure, and drains', async t => {
    const socket = await pair(t, server => {
      server.onData(chunks(() => {}))
      server.onClose(() => {})
    })
    await new Promise<void>(resolve => socket.onConnect(resolve))
    const drained = new Promise<void>(resolve => socket.onDrain(resolve))
    t.equal(socket.write([Buffer.alloc(32 * 1024 * 1024)]), false)
    t.ok(socket.bufferedBytes > 0)
    await drained
    t.equal(socket.bufferedBytes, 0)
  })

  t.test('a rejected connection is the error of onClose', async t => {
    const listener = await network.listen({ host: '127.0.0.1', port: 0 }, () => {})
    await listener.close()
    const socket = network.connect({ host: '127.0.0.1', port: listener.port, timeoutMs: 30_000 })
    const error = await new Promise<Error | null>(resolve => socket.onClose(resolve))
    t.match(error, { code: 'ECONNREFUSED' })
    t.equal(socket.write([Buffer.from('x')]), false, 'writing to it later does no harm')
  })

  t.test('a port that is taken rejects', async t => {
    const listener = await network.listen({ host: '127.0.0.1', port: 0 }, () => {})
    t.after(() => listener.close())
    await t.rejects(
      network.listen({ host: '127.0.0.1', port: listener.port }, () => {}),
      { code: 'EADDRINUSE' }
    )
  })

  t.test('host addresses end with the loopback', async t => {
    const addresses = network.hostAddresses()
    t.ok(addresses.includes('127.0.0.1'))
    t.ok(addresses.slice(-2).some(address => address === '127.0.0.1' || address === '::1'))
  })

  t.test("a bridge, such as Docker's, counts only if nothing else leads outside", async t => {
    const card = (address: string, internal = false) => [
      { address, internal, family: 'IPv4' as const, netmask: '', mac: '', cidr: null }
    ]
    const isBridge = (name: string): boolean => /^(docker|br)0$/.test(name)
    const lo = card('127.0.0.1', true)
    const docker0 = card('172.17.0.1')
    t.strictSame(orderAddresses({ lo, docker0, eth0: card('192.168.1.5') }, isBridge), [
      '192.168.1.5',
      '127.0.0.1'
    ])
    const br0 = card('10.0.0.5')
    t.strictSame(orderAddresses({ lo, br0 }, isBridge), ['10.0.0.5', '127.0.0.1'])
  })
}

t.test('sockets', async t => socketSuite(t, platform.network))

t.test('sockets within this process', async t => {
  socketSuite(t, new OwnPorts().extend(platform.network))
})

t.test('a cancelled timer stays silent, the others keep their order', async t => {
  const { clock } = platform
  const seen: string[] = []
  clock.after(1, () => seen.push('cancelled')).cancel()
  let ticks = 0
  await new Promise<void>(resolve => {
    const timer = clock.every(1, () => {
      ticks += 1
      if (ticks < 3) return
      timer.cancel()
      clock.after(1, resolve)
    })
  })
  t.equal(ticks, 3)
  t.strictSame(seen, [])
})

t.test('connections are reset when the process that listens is killed', async t => {
  const server = `
    const { createRealPlatform } = await import(${JSON.stringify(new URL('../../src/platform/index.js', import.meta.url).href)})
    const listener = await createRealPlatform().network.listen(
      { host: '127.0.0.1', port: 0, resetOnDeath: true },
      socket => { socket.onClose(() => {}); socket.onData({ nextSpace: () => Buffer.alloc(100), received: () => {} }); socket.write([Buffer.of(1)]) }
    )
    process.stdout.write(String(listener.port))
  `
  const child = spawn(process.execPath, ['--input-type=module', '-e', server])
  t.after(() => child.kill('SIGKILL'))
  const port = Number(await new Promise(resolve => child.stdout.once('data', resolve)))
  const socket = platform.network.connect({ host: '127.0.0.1', port, timeoutMs: 30_000 })
  const closed = new Promise<Error | null>(resolve => socket.onClose(resolve))
  // A connection that is accepted and not yet set up would end in order.
  await new Promise(resolve => socket.onData(chunks(resolve)))
  child.kill('SIGKILL')
  t.match(await closed, { code: 'ECONNRESET' })
})

t.test('timers take times beyond those of Node.js', async t => {
  const { clock } = platform
  let calls = 0
  const count = (): void => {
    calls++
  }
  const timers = [
    clock.after(2 ** 31, count),
    clock.after(Number.POSITIVE_INFINITY, count),
    clock.every(Number.MAX_SAFE_INTEGER, count)
  ]
  await new Promise(resolve => setTimeout(resolve, 20))
  for (const timer of timers) timer.cancel()
  t.equal(calls, 0)
})
