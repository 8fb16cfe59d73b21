// tier: thorough (runs the benchmark's programs); needs: cc, disk
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import net from 'node:net'
import { join } from 'node:path'
import process from 'node:process'
import { promisify } from 'node:util'
import t from 'tap'
import { Zones } from '../../bench/harness/zones.ts'
import { needs } from '../helpers/needs.ts'

const exec = promisify(execFile)

/** Prints the shortest time of each operation, ms. A slow machine only makes them longer. */
const MEMBER = `
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import fs from 'node:fs'
import net from 'node:net'
import { buffer } from 'node:stream/consumers'
const [port, file] = process.argv.slice(1)
async function shortest(operation) {
  let ms = Infinity
  for (let i = 0; i < 50; i++) {
    const began = performance.now()
    await operation()
    ms = Math.min(ms, performance.now() - began)
  }
  return ms
}
const socket = net.connect({ host: '127.0.0.1', port, noDelay: true })
const fd = fs.openSync(file, fs.constants.O_CREAT | fs.constants.O_WRONLY | fs.constants.O_DSYNC)
const result = {
  roundTrip: await shortest(() => socket.write('x') && once(socket, 'data')),
  fsync: await shortest(() => fs.fdatasyncSync(fd)),
  write: await shortest(() => fs.writeSync(fd, 'x', 0))
}
const bytes = randomBytes(8_000_000)
const isIntact = bytes.equals(await buffer(socket.end(bytes)))
console.log(JSON.stringify({ ...result, isIntact }))
`

t.test(
  'zones delay the links to members and each sync, by fractions of a ms',
  needs('cc'),
  async t => {
    const echo = net.createServer({ noDelay: true, allowHalfOpen: true }, socket =>
      socket.pipe(socket)
    )
    await once(echo.listen(0, '127.0.0.1'), 'listening')
    const { port } = echo.address() as net.AddressInfo
    const zones = new Zones({ roundTripMs: 1.9, fsyncMs: 0.9 })
    t.teardown(() => {
      echo.close()
      return zones.stop()
    })
    const env = { ...process.env, ...(await zones.start([1, port])) }
    const args = ['--input-type=module', '-e', MEMBER, String(port), join(t.testdir(), 'log')]
    const member = JSON.parse((await exec(process.execPath, args, { env })).stdout)
    // The relay may be 0.05 ms early each way.
    t.ok(member.roundTrip >= 1.8, `a round trip took ${member.roundTrip} ms`)
    t.ok(member.fsync >= 0.9, `an fsync took ${member.fsync} ms`)
    t.ok(member.write >= 0.9, `a write with O_DSYNC took ${member.write} ms`)
    t.ok(member.isIntact, 'the relay passes on all bytes, and then the end')
  }
)
