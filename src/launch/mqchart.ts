/** Runs a step of the Kubernetes chart in a pod: `runserver.sh mqchart STEP`. */
import process from 'node:process'
import { runMqadmin } from '../admin/index.ts'
import { apiOfPod } from './kubernetes/api.ts'
import { chartSteps } from './kubernetes/steps.ts'
import { commandIo } from './startup/environment.ts'
import { main } from './startup/lifetime.ts'

const CALL_TIMEOUT_MS = 30_000

await main(async () => {
  const steps = chartSteps(apiOfPod(CALL_TIMEOUT_MS))
  process.exitCode = await runMqadmin(process.argv.slice(2), commandIo(), steps)
})
