/**
 * The checks of scripts/install.sh: installCheck STEP HOME SECONDS FILE...
 * HOME/conf has the machine's new configuration, and each FILE is that of a service. The exit
 * status is 0 if the installation may go on, and 1 with the reason on stderr if it may not.
 */
import process from 'node:process'
import { reasonOf } from '../platform/index.ts'
import { awaitMayStop, awaitReadiness } from './install/restart.ts'
import { openMachine, readServices } from './install/services.ts'
import { main } from './startup/lifetime.ts'

/** Exit status of `ready` if a broker runs, but its group waits for other machines. */
const GROUP_IS_INCOMPLETE = 3

await main(async () => {
  const [step, home = '', seconds, ...files] = process.argv.slice(2)
  const waitMs = Number(seconds) * 1_000
  try {
    const machine = await openMachine(home)
    const services = await readServices(machine, files)
    if (step === 'mayStop') await awaitMayStop(machine, services, waitMs)
    else if (step === 'ready' || step === 'readyWithRoutes') {
      if (!(await awaitReadiness(machine, services, waitMs, step === 'readyWithRoutes')))
        process.exitCode = GROUP_IS_INCOMPLETE
    } else if (step !== 'valid') throw new Error('This program belongs to scripts/install.sh.')
  } catch (error) {
    // The operator knows the files by their names, not by the path of this temporary copy.
    throw new Error(reasonOf(error).replaceAll(`${home}/conf/`, ''), { cause: error })
  }
})
