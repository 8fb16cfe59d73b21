/** Runs the seeds that its parent sends. A run changes the globals, so each needs the process. */
import process from 'node:process'
import { targetOf } from './targets.ts'

const target = targetOf(process.argv[2]!)
// Clients create errors constantly under faults; a failing seed is replayed with stack traces.
Error.stackTraceLimit = 0
// The terminal sends it to the parent too, which lets the current seed end.
process.on('SIGINT', () => {})
process.on('disconnect', () => process.exit(0))
process.on('message', (seed: number) => {
  void target.run(seed).then(
    ({ violation }) => process.send!({ violation }),
    (error: unknown) => process.send!({ violation: String(error) })
  )
})
