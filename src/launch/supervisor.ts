/**
 * The parent of a broker: `supervisor.js COMMAND [ARGUMENT …]`. It owns the ports of the broker's
 * clients and starts the broker again if it dies (docs/operating/failover.md). It stays small: it imports
 * single files, not modules.
 */
import process from 'node:process'
import { BrokerProcess } from './supervisor/brokerProcess.ts'

const [command = '', ...args] = process.argv.slice(2)
new BrokerProcess(command, args).start()
// A broker container that dies leaves no broker behind.
if (process.connected) process.once('disconnect', () => process.kill(process.pid, 'SIGTERM'))
