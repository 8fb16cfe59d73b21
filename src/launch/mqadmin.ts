import process from 'node:process'
import { runMqadmin } from '../admin/index.ts'
import { STORE_COMMANDS } from './commands/storeCommands.ts'
import { commandIo } from './startup/environment.ts'
import { main } from './startup/lifetime.ts'

await main(async () => {
  process.exitCode = await runMqadmin(process.argv.slice(2), commandIo(), STORE_COMMANDS)
})
