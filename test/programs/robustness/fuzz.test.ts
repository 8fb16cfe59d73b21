// tier: default
import process from 'node:process'
import t from 'tap'
import { thorough } from '../../helpers/needs.ts'
import { evaluate } from './checks.ts'
import { FuzzRun } from './fuzzRun.ts'

/** A fixed share of the tests' time, the same requests each time; `scripts/suite.sh fuzz` draws others, for as long as one likes. */
const SECONDS = 3
const SEED = '46'
/** Other tests share the machine. `scripts/suite.sh fuzz` holds the broker to a client's usual 3 s. */
const TIMEOUT_MS = 15_000

t.test(
  `${SECONDS} s of hostile requests and noise: all answered or dropped, and a well-behaved client does not notice`,
  thorough(),
  async t => {
    const seed = Number(process.env['FUZZ_SEED'] ?? SEED)
    t.comment(`seed ${seed}: FUZZ_SEED=${seed} or scripts/suite.sh fuzz --members 1 --seed ${seed}`)
    const limits = { seconds: SECONDS, timeoutMs: TIMEOUT_MS }
    const run = new FuzzRun({ ...limits, seed, members: 1, directory: t.testdir() })
    const report = await run.run()
    const { findings, health } = report
    t.comment(
      `${findings.requests} requests, ${findings.answers} answers, ${findings.noises} noises; ${health.sent} messages sent and read beside them`
    )
    t.strictSame(evaluate(report), [])
  }
)
