/** Starts the steps of a live migration in a group's leader, and follows them. */
import { ClientError, isRejection } from '../../client/index.ts'
import { LogOnce, pause, reasonOf } from '../../platform/index.ts'
import {
  type CopyProgress,
  type FieldsOf,
  type MigrationStatus,
  type MigrationStep,
  RaftResponseBody,
  RequestCode,
  ResponseCode,
  type StepOptions,
  type VerifyReport
} from '../../protocol/index.ts'
import type { CommandContext } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'

const POLL_MS = 100
/** How long a group may be without a reachable leader, ms. */
const LEADER_WAIT_MS = 60_000
/** Attempts to find a leader before the command says that it waits. */
const SILENT_ATTEMPTS = 20
/** How long the copy may be interrupted before a command ends, ms. An election takes less. */
const PROBLEM_WAIT_MS = 15_000
/** The remaining time follows from the progress in about this period, ms. */
const RATE_WINDOW_MS = 10_000
/** Attempts a second apart while the account is rejected: a new group's first leader creates it. */
const ACCOUNT_ATTEMPTS = 8
const UNKNOWN_OUTCOME = 2
const MIB = 1024 * 1024

/** Contact with the group was lost, so a step may or may not have succeeded. */
class UnknownOutcomeError extends CommandError {}

export interface StepOutcome {
  /** The leader's last response. */
  readonly status: MigrationStatus
  /** Why the step has failed; null if it has succeeded. */
  readonly failure: string | null
  readonly verification: VerifyReport | null
}

/** A group that migrates, whichever of its members leads or responds. */
export class MigratingGroup {
  readonly #context: CommandContext
  readonly #members: Set<string>
  #hasResponded = false

  /** `member`: the address of any member. */
  constructor(context: CommandContext, member: string) {
    this.#context = context
    this.#members = new Set([member])
  }

  /** Resolves to the leader's view. */
  status(): Promise<MigrationStatus> {
    return this.#atLeader(async leader => {
      const { body } = await this.#context.admin.caller.request(
        leader,
        RequestCode.MIGRATION_STATUS
      )
      return JSON.parse(String(body)) as MigrationStatus
    })
  }

  /** Waits until a group that has just been started knows the account. */
  async awaitAccount(): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        return void (await this.status())
      } catch (error) {
        if (!isRejection(error, ResponseCode.NO_PERMISSION) || attempt === ACCOUNT_ATTEMPTS)
          throw error
      }
      await pause(this.#context.platform.clock, 1_000)
    }
  }

  /** Sets the limit of the copy in MiB per second; 0 lifts it. */
  async limitRate(rateLimit: number): Promise<void> {
    const { refusal, text } = await this.#send({ step: 'copy', rateLimit })
    if (refusal !== '') throw new CommandError(text)
  }

  /**
   * Resolves when the copy has caught up, or the group has replaced the master. Rejects if the copy
   * stays interrupted.
   */
  async awaitCopy(): Promise<MigrationStatus> {
    const { clock } = this.#context.platform
    const estimate = new Estimate()
    let stuckAt = -1
    for (let workedMs = clock.monotonicMs(); ; await pause(clock, POLL_MS)) {
      const status = await this.status()
      const { phase, copy, run } = status
      if (phase === 'rolledBack' || phase === 'rollingBack')
        throw new CommandError('this group copies nothing after a rollback: see migrate status')
      if (phase !== 'copying' || copy?.isCaughtUp || run?.state === 'running') return status
      const nowMs = clock.monotonicMs()
      if (copy === null || copy.problem !== null) {
        stuckAt = copy?.position ?? stuckAt
        if (nowMs - workedMs > PROBLEM_WAIT_MS)
          throw new CommandError(copy?.problem ?? 'the leader does not copy')
        continue
      }
      // A problem that recurs at the same position is cleared for a moment by each new attempt.
      if (copy.position > stuckAt) workedMs = nowMs
      this.#showCopy(copy, estimate.of(nowMs, copy.position, copy.end))
    }
  }

  #showCopy({ start, position, end }: CopyProgress, { perSecond, left }: Speed): void {
    const mib = (bytes: number): string => (Math.max(0, bytes) / MIB).toFixed(1)
    const text = `copied ${mib(position - start)} of ${mib(end - start)} MiB, ${mib(perSecond)} MiB/s${left}`
    this.#context.progress(text, Math.max(0, position - start), end - start)
  }

  /**
   * Runs a step to its end. If the leader changes, the next one starts over. The outcome of a
   * cutover or rollback is read from the group's log, so a lost response cannot falsify it.
   */
  async run(step: MigrationStep, options: StepOptions): Promise<StepOutcome> {
    const context = this.#context
    const { clock, random } = context.platform
    const activity = new LogOnce()
    const estimate = new Estimate()
    let id = random.bytes(8).toString('hex')
    for (let status = await this.status(); ; status = await this.status()) {
      const { phase, run } = status
      // The caller's earlier command, or somebody else's.
      if (run?.step === step && run.state === 'running') id = run.id
      const own = run?.id === id && run.step === step ? run : null
      const isComplete = phase === (step === 'rollback' ? 'rolledBack' : 'replaced')
      if (isComplete && step === 'verify' && status.cutover === null)
        return { status, failure: 'the master is replaced, and cannot be read', verification: null }
      if (isComplete) return { status, failure: null, verification: status.cutover }
      if (own === null) {
        if (step !== 'rollback' && phase === 'copying') await this.awaitCopy()
        const { refusal, text } = await this.#send({ step, id, ...options })
        if (refusal !== '' && refusal !== 'running')
          return { status, failure: text, verification: null }
      } else if (own.state !== 'running') {
        const failure = own.state === 'failed' ? own.text : null
        return { status, failure, verification: own.verification }
      } else if (own.total > 0) {
        const { left } = estimate.of(clock.monotonicMs(), own.done, own.total)
        context.progress(own.text + left, own.done, own.total)
      } else if (activity.hasChanged(own.text)) context.warn(own.text)
      await pause(clock, POLL_MS)
    }
  }

  #send(fields: FieldsOf<typeof RequestCode.MIGRATION_STEP>): Promise<RaftResponseBody> {
    const { RAFT_TAKE_OVER, MIGRATION_STEP } = RequestCode
    const code = fields.step === 'cutover' ? RAFT_TAKE_OVER : MIGRATION_STEP
    return this.#atLeader(async leader => {
      const { body } = await this.#context.admin.caller.request(leader, code, fields)
      const response = RaftResponseBody.decode(body)
      if (response.refusal === 'notLeader') throw new ClientError('NO_LEADER', response.text)
      return response
    })
  }

  /** Sends a request that can be repeated, through elections and lost connections. */
  async #atLeader<T>(request: (leader: string) => Promise<T>): Promise<T> {
    const { clock } = this.#context.platform
    const deadlineMs = clock.monotonicMs() + LEADER_WAIT_MS
    for (let attempt = 1; ; attempt++) {
      let failure: unknown
      for (const member of this.#members) {
        try {
          return await request(await this.#leaderOf(member))
        } catch (error) {
          if (isRejection(error, ResponseCode.REQUEST_CODE_NOT_SUPPORTED) && !this.#hasResponded)
            throw new CommandError(
              `${member} is not LedgerMQ: pass a member of the new group to -b`,
              { cause: error }
            )
          const isTransient =
            error instanceof ClientError &&
            (error.code !== 'REFUSED' || isRejection(error, ResponseCode.SERVICE_NOT_AVAILABLE))
          if (!isTransient || !this.#hasResponded) throw error
          failure = error
        }
      }
      if (clock.monotonicMs() > deadlineMs)
        throw new UnknownOutcomeError(`the group has no reachable leader (${reasonOf(failure)})`)
      if (attempt === SILENT_ATTEMPTS)
        this.#context.warn('waiting for a leader: a new group elects one when all its members run')
      await pause(clock, POLL_MS)
    }
  }

  async #leaderOf(member: string): Promise<string> {
    const { leaderAddr, members } = await this.#context.admin.brokers.raftStatus(member)
    this.#hasResponded = true
    for (const { brokerAddr } of members) if (brokerAddr !== '') this.#members.add(brokerAddr)
    if (leaderAddr === '') throw new ClientError('NO_LEADER', 'the group has no leader')
    return leaderAddr
  }
}

interface Speed {
  readonly perSecond: number
  /** The remaining time as the end of a sentence; empty if it is unknown. */
  readonly left: string
}

/** Estimates the remaining time of work whose total may grow. */
class Estimate {
  readonly #samples: { atMs: number; done: number; total: number }[] = []

  of(atMs: number, done: number, total: number): Speed {
    const samples = this.#samples
    if (done < (samples.at(-1)?.done ?? 0)) samples.length = 0
    samples.push({ atMs, done, total })
    while (atMs - samples[0]!.atMs > RATE_WINDOW_MS) samples.shift()
    const first = samples[0]!
    const seconds = (atMs - first.atMs) / 1000
    if (seconds <= 0) return { perSecond: 0, left: '' }
    const gained = done - first.done - (total - first.total)
    const left = gained > 0 ? `, ${durationText(((total - done) * seconds) / gained)} left` : ''
    return { perSecond: (done - first.done) / seconds, left }
  }
}

export function durationText(seconds: number): string {
  if (seconds < 120) return `${Math.ceil(seconds)} s`
  return seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${(seconds / 3600).toFixed(1)} h`
}

/**
 * Runs a step and yields its outcome, then throws if it has failed. If its outcome is unknown, the
 * exit status is 2.
 */
export async function* runMigrationStep(
  context: CommandContext,
  { member, step, ...options }: { member: string; step: MigrationStep } & StepOptions
): AsyncGenerator<StepOutcome> {
  let outcome: StepOutcome
  try {
    outcome = await new MigratingGroup(context, member).run(step, options)
  } catch (error) {
    if (!(error instanceof UnknownOutcomeError)) throw error
    context.warn(`${error.message}, so the outcome is unknown: run the command again`)
    context.status = UNKNOWN_OUTCOME
    return
  }
  yield outcome
  if (outcome.failure !== null) throw new CommandError(outcome.failure)
}
