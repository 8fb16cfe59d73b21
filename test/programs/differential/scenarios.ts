/** A seed selects a kind of scenario, and all of its requests. */

import { Environment, type Steps } from './environment.ts'
import { Diverged, type Run, Session } from './session.ts'
import { administrationSteps } from './steps/administration.ts'
import { clientSteps } from './steps/clients.ts'
import { cornerSteps } from './steps/edgeCases.ts'
import { GrpcEnvironment, grpcSteps } from './steps/grpc.ts'
import { offsetSteps } from './steps/offsets.ts'
import { PopEnvironment, popSteps } from './steps/pops.ts'
import { pullSteps } from './steps/pulls.ts'
import { retrySteps } from './steps/retries.ts'
import { sendOne, sendSteps } from './steps/sends.ts'

class PullEnvironment extends Environment {
  async open(): Promise<void> {
    for (let count = 0; count < 2; count++) {
      this.topics.push(await this.newTopic(this.random.int(1, 4)))
      this.groups.push(await this.newGroup())
    }
    await sendOne(this)
  }
}

const CLASSIC_STEPS = [
  ...sendSteps,
  ...pullSteps,
  ...offsetSteps,
  ...retrySteps,
  ...clientSteps,
  ...cornerSteps,
  ...administrationSteps
]

async function execute<W extends Environment>(
  environment: W,
  weighted: Steps<W>,
  count: number
): Promise<void> {
  const steps: Steps<W> = environment.session.run.favorsRare
    ? weighted.map(([weight, step]) => [Math.cbrt(weight), step])
    : weighted
  try {
    await environment.open()
    for (let done = 0; done < count && !environment.session.run.isOver(); done++)
      await environment.random.weighted(steps)(environment)
    if (!environment.session.run.isOver()) await environment.deleteAll()
  } finally {
    environment.close()
  }
}

/** Of ten seeds, 5.x gets three with POP and two with gRPC, which are shorter as they cost more. */
export async function runSeed(run: Run, seed: number, steps: number): Promise<void> {
  const session = new Session(run, seed)
  const kind = session.is5 ? seed % 10 : 0
  try {
    if (kind < 5) await execute<Environment>(new PullEnvironment(session), CLASSIC_STEPS, steps)
    else if (kind < 8 || !run.hasGrpc) await execute(new PopEnvironment(session), popSteps, steps)
    else await execute(new GrpcEnvironment(session), grpcSteps, steps / 3)
  } catch (error) {
    if (!(error instanceof Diverged))
      run.tally.fail(session, 'ended early', () => String((error as Error).stack))
  } finally {
    run.tally.end(session, !run.isOver())
    await session.close()
  }
}
