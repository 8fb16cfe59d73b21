// tier: thorough (runs other programs); needs: own-process, haproxy
import { spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import process from 'node:process'
import t from 'tap'
import { brokerOf } from '../../src/launch/processList.ts'
import {
  decodeCommand,
  encodeCommand,
  FrameReader,
  RequestCode,
  request
} from '../../src/protocol/index.ts'
import { freePort } from '../helpers/freePorts.ts'
import { findProgram, needs } from '../helpers/needs.ts'
import { bin, Program } from '../launch/programs.ts'

const CLIENT = '127.0.0.7'
const RETRY_MS = 50

/** Resolves to the address that the broker has for this client; null if the connection closes. */
function addressOf(socket: Socket): Promise<string | null> {
  // The rejection of an invalid queue names the producer.
  const fields = { a: 'P', b: 'TBW102', c: 'TBW102', d: '1', e: '999', f: '0', g: '0', h: '0' }
  const send = request(RequestCode.SEND_MESSAGE_V2, fields, Buffer.from('m'))
  const reader = new FrameReader()
  socket.write(Buffer.concat(encodeCommand(send)))
  return new Promise(resolve => {
    socket.on('error', () => {}).on('close', () => resolve(null))
    socket.on('data', chunk => {
      reader.push(chunk)
      const frame = reader.next()
      if (frame !== null)
        resolve(/Producer: (.*):\d+$/.exec(decodeCommand(frame).remark ?? '')?.[1] ?? null)
    })
  })
}

const options = { skip: process.platform === 'linux' ? needs('haproxy').skip : 'needs Linux' }

t.test("HAProxy passes the client's address, also while the broker restarts", options, async t => {
  const [port, v1, v2] = [await freePort(), await freePort(), await freePort()]
  const directory = t.testdir()
  const [brokerFile, balancerFile] = [
    join(directory, 'broker.conf'),
    join(directory, 'haproxy.cfg')
  ]
  writeFileSync(
    brokerFile,
    `listenPort=${port}\nbrokerIP1=127.0.0.1\nstorePathRootDir=${directory}/store\nmappedFileSizeCommitLog=8388608\n`
  )
  writeFileSync(
    balancerFile,
    `defaults
  timeout connect 60s
  timeout client 60s
  timeout server 60s
listen v1
  bind 127.0.0.1:${v1}
  server broker 127.0.0.1:${port} send-proxy
listen v2
  bind 127.0.0.1:${v2}
  server broker 127.0.0.1:${port} send-proxy-v2
`
  )
  const broker = new Program(t, bin('mqbroker'), ['-c', brokerFile, '-n', '127.0.0.1:1'], {
    env: { JAVA_OPT: undefined, LEDGERMQ_LOAD_BALANCERS: '127.0.0.1' }
  })
  const balancer = spawn(findProgram('haproxy')!, ['-db', '-f', balancerFile], { stdio: 'ignore' })
  t.teardown(() => balancer.kill('SIGKILL'))
  await broker.says(/boot success/)
  /** Retries, because HAProxy may not listen yet, and a dying broker drops its connections. */
  const seenThrough = async (port: number): Promise<string> => {
    for (;;) {
      const socket = connect({ host: '127.0.0.1', port, localAddress: CLIENT })
      const address = await addressOf(socket)
      socket.destroy()
      if (address !== null) return address
      await new Promise(resolve => setTimeout(resolve, RETRY_MS))
    }
  }
  t.same(await Promise.all([v1, v2].map(seenThrough)), [CLIENT, CLIENT])
  process.kill(brokerOf(broker.child.pid!)!, 'SIGKILL')
  t.same(await Promise.all([v1, v2].map(seenThrough)), [CLIENT, CLIENT], 'through the supervisor')
})
