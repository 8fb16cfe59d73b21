import { once } from 'node:events'
import net from 'node:net'

const HOST = '127.0.0.1'

/**
 * Resolves to both ends of a loopback connection, because Node.js has no socketpair(2). The second
 * one reads nothing, so that another process can take it. Rejects with the system error.
 */
export async function socketPair(): Promise<[net.Socket, net.Socket]> {
  const server = net.createServer({ noDelay: true, pauseOnConnect: true })
  await once(server.listen(0, HOST), 'listening')
  const { port } = server.address() as net.AddressInfo
  const first = net.connect({ host: HOST, port, noDelay: true })
  return new Promise<[net.Socket, net.Socket]>((resolve, reject) => {
    first.on('error', reject).once('close', () => reject(new Error('not accepted')))
    server.on('error', reject).on('connection', second => {
      second.on('error', reject)
      // Any local program can connect to the port.
      if (second.remoteAddress === HOST && second.remotePort === first.localPort)
        resolve([first, second])
      else second.destroy()
    })
  }).finally(() => server.close())
}
