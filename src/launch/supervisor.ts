/**
 * The parent process of a broker: `supervisor.js COMMAND [ARGUMENT …]`. It owns the broker's client
 * ports and restarts the broker if it dies (docs/operating/failover.md). To stay small it imports
 * single files, not whole modules.
 */
import process from 'node:process'
import { BrokerProcess } from './supervisor/brokerProcess.ts'

const [command = '', ...args] = process.argv.slice(2)
new BrokerProcess(command, args).start()
// A broker container that dies leaves no broker behind.
if (process.connected) process.once('disconnect', () => process.kill(process.pid, 'SIGTERM'))
