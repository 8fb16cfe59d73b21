/** Pauses and kills within a step of the migration. */
import assert from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'
import {
  type MigrationStatus,
  type MigrationStep,
  RequestCode
} from '../../../src/protocol/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import { log } from './log.ts'
import { MasterClient } from './masterClient.ts'
import type { Runbook } from './runbook.ts'
import type { Source } from './source.ts'

const POLL_MS = 40
/** How often an operator runs a command again after a fault. */
const REPEATS_MAX = 4
/** Matches the activity in which a step holds the clients' requests. */
const LAST_PHASE = /the last/

export class Faults {
  readonly #runbook: Runbook
  readonly #source: Source
  readonly #random: SeededRandom
  readonly #member = new MasterClient()

  constructor(runbook: Runbook, source: Source, random: SeededRandom) {
    this.#runbook = runbook
    this.#source = source
    this.#random = random
  }

  /**
   * Runs a step, usually with a fault, after which it may need to be repeated. Resolves to whether
   * a server was disturbed. `master` is RocketMQ's.
   */
  async run(step: MigrationStep, master: string): Promise<boolean> {
    const [runbook, source, random] = [this.#runbook, this.#source, this.#random]
    const [isAlone, isShort] = [source.kind === 'master', step === 'verify']
    const ms = random.int(1_000, 5_000)
    const faults = {
      'the leader is paused': (n: number) => runbook.members[n]!.suspend(ms),
      'the leader is killed': (n: number) =>
        runbook.members[n]!.kill().then(() => runbook.start(n)),
      // A longer pause would cause an election, which the history has elsewhere.
      'RocketMQ is paused': () => source.suspend(master, () => pause(isAlone ? ms : ms / 3)),
      'RocketMQ is killed': () => source.crash(master),
      'mqadmin is killed': () =>
        runbook.workstation.attempt("pkill -KILL -f 'mqadmin[.]js migrate'")
    }
    const fault = random.weighted<keyof typeof faults | null>([
      [isShort ? 14 : 3, null],
      [2, 'the leader is paused'],
      [2, 'the leader is killed'],
      [2, 'RocketMQ is paused'],
      [isAlone && isShort ? 2 : 0, 'RocketMQ is killed'],
      [1, 'mqadmin is killed']
    ])
    const isLate = !isShort && random.chance(0.6)
    const delayMs = random.int(0, isLate || isShort ? 100 : 3_000)
    const attempt = () => runbook.attempt(step)
    const first = attempt()
    const leader = fault === null ? null : await this.#leaderAt(isLate ? LAST_PHASE : /./, first)
    if (fault !== null && leader !== null) {
      await pause(delayMs)
      log(`fault in the ${step}${isLate ? "'s last phase" : ''}: ${fault}`)
      await faults[fault](leader)
    }
    let outcome = await first
    for (let repeats = 0; outcome.status !== 0; repeats++) {
      if (leader === null || repeats === REPEATS_MAX)
        throw new Error(`the ${step} has failed: ${outcome.output}`)
      log(`${outcome.output}exit status ${outcome.status}`)
      await pause(1_000 * 2 ** repeats)
      outcome = await attempt()
    }
    log(outcome.output)
    if (step === 'cutover') assert.match(outcome.output, /clients +[1-9]\d* of \d+ have arrived/)
    return leader !== null && fault !== 'mqadmin is killed'
  }

  /** Resolves to the number of the member whose step has this activity; null if the command ends. */
  async #leaderAt(activity: RegExp, command: Promise<unknown>): Promise<number | null> {
    const { members } = this.#runbook
    let hasEnded = false
    void command.then(() => {
      hasEnded = true
    })
    for (let n = 0; !hasEnded; await pause(POLL_MS)) {
      this.#member.address = `${members[n]!.address}:10911`
      const response = await this.#member.call(RequestCode.MIGRATION_STATUS).catch(() => null)
      const { run, copy } = JSON.parse(String(response?.body ?? '{}')) as Partial<MigrationStatus>
      if (run?.state === 'running' && activity.test(run.text)) return n
      if (!run && !copy) n = (n + 1) % members.length
    }
    return null
  }
}
