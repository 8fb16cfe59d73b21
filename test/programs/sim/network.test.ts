// tier: default
import t from 'tap'
import { SeededRandom } from '../../helpers/seededRandom.ts'
import { Machine, SimProcess } from './machine.ts'
import { SimNetwork } from './network.ts'
import { Scheduler } from './scheduler.ts'

t.test('a connection that is reset before its server accepts it is reported as closed', async t => {
  const scheduler = new Scheduler()
  const random = new SeededRandom(1)
  const network = new SimNetwork(scheduler, random, {
    latencyMs: 5,
    windowBytes: 16_384,
    violation: text => t.fail(text)
  })
  const process = (name: string, ip: string): SimProcess => {
    const settings = { clockRate: 1, diskMs: 1, syncMs: 1 }
    const machine = new Machine(name, ip, scheduler, random.fork(name), settings)
    network.add(machine)
    return new SimProcess(machine, 1, owner => network.of(owner))
  }
  const server = process('server', '10.0.0.1')
  const client = process('client', '10.0.0.2')
  const reported: string[] = []
  const listening = server.platform.network.listen({ port: 80 }, socket => {
    reported.push('taken')
    socket.onClose(error => reported.push((error as NodeJS.ErrnoException).code ?? ''))
  })
  await scheduler.run(10)
  await listening
  client.platform.network.connect({ host: '10.0.0.1', port: 80, timeoutMs: 1000 })
  // The server learns of a connection a packet later than the client.
  const cutWhenThere = (): void => {
    if (network.isConnected('10.0.0.1', '10.0.0.2')) network.cut('10.0.0.1', '10.0.0.2')
    else scheduler.after(0.1, null, 'sim', cutWhenThere)
  }
  cutWhenThere()
  await scheduler.run(300)
  t.strictSame(reported, ['taken', 'ECONNRESET'])
})
