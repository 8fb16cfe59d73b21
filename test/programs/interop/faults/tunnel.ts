/**
 * Runs a client without TLS behind a tunnel, as docs/start/clients.md advises for Go:
 * `tunnel.js CA_FILE PROGRAM [ARGUMENT ...]`.
 *
 * Routes name the servers' own addresses, so the client gets a network namespace in which those are
 * local. A helper opens the ports there, and passes them to this process, which reaches the servers.
 */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type Server, type Socket } from 'node:net'
import process from 'node:process'
import { pipeline } from 'node:stream'
import { connect } from 'node:tls'
import { HARNESS_ADDRESS } from '../../chaos/links.ts'

const PORTS = [9876, 10_911]
const [authority = '', program = '', ...args] = process.argv.slice(2)
const ca = readFileSync(authority)
const exit = (status: number | null): never => process.exit(status ?? 1)

if (process.send === undefined) {
  spawn('unshare', ['--net', ...process.argv], { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
    .on('message', (_, server) => (server as Server).on('connection', relay))
    .on('exit', exit)
} else {
  execFileSync('ip', ['link', 'set', 'lo', 'up'])
  execFileSync('ip', ['addr', 'add', `${HARNESS_ADDRESS}/24`, 'dev', 'lo'])
  for (const port of PORTS) {
    const server = createServer().listen(port, '0.0.0.0')
    await once(server, 'listening')
    await new Promise(resolve => process.send!(port, server, {}, resolve))
    server.close()
  }
  spawn(program, args, { stdio: 'inherit' }).on('exit', exit)
}

function relay(client: Socket): void {
  // Like Java's client, it verifies only the issuer, so a virtual address needs no certificate.
  const trust = { ca, checkServerIdentity: () => undefined }
  const server = connect({ host: client.localAddress!, port: client.localPort!, ...trust })
  pipeline(client.setNoDelay(), server.setNoDelay(), client, () => client.destroy())
}
