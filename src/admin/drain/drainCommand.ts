import { absenceText, ClientError, isMissing, isRejection } from '../../client/index.ts'
import { pause, reasonOf } from '../../platform/index.ts'
import {
  DISCARDABLE,
  type DrainStatus,
  GatewayTopic,
  isFenced,
  type PendingItem,
  RequestCode,
  ResponseCode
} from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { flag, integer, required, value } from '../cli/options.ts'
import { brokersNamed } from '../cluster/brokerNames.ts'
import { callLeader } from '../cluster/leaders.ts'
import { table, textOf } from '../text/format.ts'
import { findHome } from './gatewayState.ts'
import { type ToolStep, totalsOf } from './pending.ts'
import { TOOL_STEPS } from './steps.ts'

/** Clients poll their routes every 30 s, and RocketMQ's Go client repeats no rejected send. */
const ROUTE_WAIT_SECONDS = 35
const ROUND_PAUSE_MS = 500
/** Exit status if the group still has pending items at the timeout. */
const UNFINISHED = 2
const PENDING = table('%-32s  %-40s  %10s  %-7s  %s%n', '#Pending|#Subject|#Count|#Action|#Reason')
const BALANCE = table('%-32s  %10s  %10s  %10s%n', '#Balance|#At Start|#Moved|#Left')

export const drainBrokerGroup = command({
  name: 'drainBrokerGroup',
  description:
    'Move or await all that is pending at a broker group, so that it can be removed. Repeat it to resume; addWritePerm cancels it',
  example: '-b RaftNode00 --timeout 600',
  options: {
    brokerName: required('b', 'name of the broker group'),
    dryRun: flag('', 'only show what is pending'),
    discard: value(
      '',
      'what to give up, separated by commas: keys (of deduplication), lmq and ordered (messages of such queues and topics without a consumer group)'
    ),
    timeout: value('', 'seconds after which to stop with exit status 2; default: never', integer),
    routeWait: value(
      '',
      `seconds that producers get to refresh their routes before their sends are rejected; default ${ROUTE_WAIT_SECONDS}`,
      integer,
      ROUTE_WAIT_SECONDS
    )
  },
  async *run(context, { brokerName, dryRun, discard, timeout, routeWait }) {
    if (discard?.split(',').some(name => !DISCARDABLE.some(kind => kind === name)))
      throw new CommandError(`--discard takes ${DISCARDABLE.join(', ')}, not ${discard}`)
    const group = await brokersNamed(context, brokerName)
    if (isMissing(group)) throw new CommandError(absenceText(group))
    const status = await statusOf(context, brokerName, discard)
    const drain = new GroupDrain(context, brokerName, status, discard)
    await drain.begin()
    const hasJms = (await findHome(context, GatewayTopic.JMS, brokerName)) !== null
    if (!dryRun) await drain.run((timeout ?? Number.POSITIVE_INFINITY) * 1_000, routeWait * 1_000)
    if (hasJms)
      context.warn(
        `Not counted: JMS subscribers that are neither durable nor shared, and temporary queues, lose their backlog when ${brokerName} stops`
      )
    const report = drain.report()
    yield report
    const reasons = [...drain.obstacles.map(itemText), ...(dryRun ? report.problems : [])]
    if (reasons.length > 0)
      throw new CommandError(`${brokerName} cannot be drained now: ${reasons.join('; ')}`)
    if (!dryRun && !report.isFinished) context.status = UNFINISHED
  },
  text(report, { dryRun }) {
    const { brokerName, pending, problems, balance, history, isTiered, isFinished } = report
    const topics = history.map(({ topic, messages }) => `${topic || 'other topics'} (${messages})`)
    const lines = [
      ...problems.map(problem => `PROBLEM: ${problem}`),
      `History that ends with ${brokerName}, and can then not be replayed or queried: ${topics.join(', ') || 'none'}`,
      ...(isTiered ? ['This includes its tiered storage, which no other group reads.'] : [])
    ]
    if (report.hasAuditEvents)
      lines.push(
        "Its audit trail ends too: keep its members' audit files, or the output of auditTrail."
      )
    if (isFinished)
      lines.push(`${brokerName} is drained. Stop it, and run removeBrokerGroup -b ${brokerName}`)
    else if (dryRun) lines.push('Nothing was changed.')
    else if (pending.every(({ action }) => action !== 'refuse'))
      lines.push('The drain is not finished: repeat it.')
    const rows = PENDING.of(pending, each => [
      each.kind,
      each.subject,
      each.count,
      each.action,
      each.reason
    ])
    const sums = BALANCE.of(balance, each => [each.kind, each.atStart, each.moved, each.left])
    return (
      (pending.length > 0 ? rows : '') + (dryRun ? '' : sums) + textOf(lines, each => `${each}\n`)
    )
  }
})

function statusOf(
  context: CommandContext,
  brokerName: string,
  discard: string | null
): Promise<DrainStatus> {
  return callLeader(context, brokerName, address =>
    context.admin.caller
      .query(address, RequestCode.GET_DRAIN_STATUS, { discard })
      .catch((error: unknown) => {
        if (!isRejection(error, ResponseCode.REQUEST_CODE_NOT_SUPPORTED)) rethrow(error)
        throw new CommandError(`${brokerName} runs RocketMQ, which cannot drain`)
      })
  )
}

/** Ends the command if its account is denied: callers would retry that ClientError. */
function rethrow(error: unknown): never {
  if (!isRejection(error, ResponseCode.NO_PERMISSION)) throw error
  throw new CommandError(reasonOf(error), { cause: error })
}

function itemText({ kind, subject, count, reason }: PendingItem): string {
  return `${kind}${subject && ` of ${subject}`} (${count})${reason && `: ${reason}`}`
}

/** Requests rounds until a group is drained. All progress is in the brokers' logs. */
class GroupDrain {
  readonly #context: CommandContext
  readonly #name: string
  readonly #discard: string | null
  #status: DrainStatus
  #atStart: ReadonlyMap<string, number> = new Map()
  /** Kinds that `TOOL_STEPS` move, of which the broker keeps no balance. */
  #movedHere: readonly string[] = []
  #isFinished = false
  /** The lines of the last round, without their numbers. */
  #shown: ReadonlySet<string> = new Set()

  constructor(context: CommandContext, name: string, status: DrainStatus, discard: string | null) {
    this.#discard = discard
    this.#context = context
    this.#name = name
    this.#status = status
  }

  get obstacles(): PendingItem[] {
    return this.#status.pending.filter(({ action }) => action === 'refuse')
  }

  async begin(): Promise<void> {
    const pending = await this.#pending(TOOL_STEPS)
    this.#movedHere = pending.flatMap(({ kind, action }) => (action === 'move' ? kind : []))
    this.#status.pending.push(...pending)
    this.#atStart = totalsOf(this.#status.pending)
  }

  /** Resolves when the drain is finished, refused or timed out. Rejects if it is cancelled. */
  async run(timeoutMs: number, routeWaitMs: number): Promise<void> {
    const { clock } = this.#context.platform
    const untilMs = clock.monotonicMs() + timeoutMs
    let changedMs = clock.monotonicMs()
    while (this.obstacles.length === 0) {
      const { state, version } = this.#status
      const waitedMs = clock.monotonicMs() - changedMs
      const awaitsRoutes = state === 'read-only' && waitedMs < routeWaitMs
      this.#showPending()
      // Producers still add pending items, so only the time measures this step.
      if (awaitsRoutes)
        this.#context.progress("Waiting for producers' routes", waitedMs, routeWaitMs)
      else this.#showProgress()
      try {
        await this.#round(!awaitsRoutes)
      } catch (error) {
        if (!(error instanceof ClientError)) throw error
        this.#status.problems = [reasonOf(error)]
      }
      if (this.#status.state === 'active' && this.#status.version > version)
        throw new CommandError(`addWritePerm has cancelled the drain of ${this.#name}`)
      if (this.#isFinished || clock.monotonicMs() >= untilMs) return
      if (this.#status.state === state) await pause(clock, ROUND_PAUSE_MS)
      else changedMs = clock.monotonicMs()
    }
  }

  async #round(mayAdvance: boolean): Promise<void> {
    const [context, name] = [this.#context, this.#name]
    const { caller, nameServers } = context.admin
    const { state, version, targets } = this.#status
    const due = TOOL_STEPS.filter(({ stage }) => isFenced(state) || stage === 'writable')
    const problems: string[] = []
    for (const step of due)
      await step.move?.(context, name, targets).catch(error => problems.push(reasonOf(error)))
    const pending = await this.#pending(due)
    const advances = mayAdvance && pending.length + problems.length === 0
    const fields = { version, advances, discard: this.#discard }
    const status = await callLeader(context, name, address =>
      caller.query(address, RequestCode.DRAIN_BROKER_GROUP, fields).catch(rethrow)
    )
    status.pending.push(...pending)
    status.problems.push(...problems)
    this.#status = status
    if (status.state !== 'drained' || status.pending.length + status.problems.length > 0) return
    // A timer may have fired between the two counts.
    if (state !== 'drained') status.pending.push(...(await this.#pending(due)))
    if (status.pending.length > 0) return
    // `removeBrokerGroup` reads the record there.
    this.#isFinished = (await nameServers.membership()).records.get(name)?.state === 'drained'
    if (!this.#isFinished && state === 'drained')
      status.problems.push('the name servers have not recorded the end of the drain')
  }

  async #pending(steps: readonly ToolStep[]): Promise<PendingItem[]> {
    const { targets } = this.#status
    const pending: PendingItem[] = []
    for (const step of steps)
      pending.push(...(await step.pending(this.#context, this.#name, targets)))
    return pending.filter(({ count }) => count > 0)
  }

  /** Names each item and problem when it appears. */
  #showPending(): void {
    const { pending, problems } = this.#status
    const lines = new Map(problems.map(problem => [problem, `Retrying: ${problem}`]))
    for (const item of pending) {
      const verb = item.action === 'move' ? 'To move' : 'Waiting for'
      lines.set(`${item.kind} ${item.subject}`, `${verb} ${itemText(item)}`)
    }
    for (const [key, line] of lines) if (!this.#shown.has(key)) this.#context.warn(line)
    this.#shown = new Set(lines.keys())
  }

  #showProgress(): void {
    const left = this.#status.pending.reduce((sum, { count }) => sum + count, 0)
    const atStart = [...this.#atStart.values()].reduce((sum, count) => sum + count, 0)
    this.#context.progress(
      `Draining, ${left} left`,
      Math.max(0, atStart - left),
      Math.max(atStart, left)
    )
  }

  report() {
    const { state, pending, problems, moved, history, isTiered, hasAuditEvents } = this.#status
    const left = totalsOf(pending)
    for (const kind of this.#movedHere)
      moved.set(kind, Math.max(0, this.#atStart.get(kind)! - (left.get(kind) ?? 0)))
    const kinds = new Set([...this.#atStart.keys(), ...moved.keys(), ...left.keys()])
    return {
      brokerName: this.#name,
      state,
      isFinished: this.#isFinished,
      pending,
      problems,
      balance: [...kinds].map(kind => ({
        kind,
        atStart: this.#atStart.get(kind) ?? 0,
        moved: moved.get(kind) ?? 0,
        left: left.get(kind) ?? 0
      })),
      history: [...history].map(([topic, messages]) => ({ topic, messages })),
      isTiered,
      hasAuditEvents
    }
  }
}
