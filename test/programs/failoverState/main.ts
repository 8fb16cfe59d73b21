/**
 * Compares what a failover keeps in RocketMQ's controller mode and in LedgerMQ:
 *
 *   scripts/suite.sh failover-state [--trials 3] [--only rocketmq,rocketmq-options,ledgermq] [--record]
 *
 * Each trial starts three brokers with the benchmarks' launchers, and kills the master with SIGKILL.
 * It stays down: our leader's supervisor is killed too. RocketMQ has SYNC_FLUSH, `inSyncReplicas=2`
 * and `minInSyncReplicas=2`; `rocketmq-options` adds OPTIONS. LedgerMQ has the sample configuration.
 *
 * The suite fails if LedgerMQ loses or repeats anything. RocketMQ's outcome is only reported.
 * `--record` stores the trials, from which `npm run docs:reference` writes the README's table.
 * Needs JDK 17 and Maven.
 */
import { execFileSync } from 'node:child_process'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { LedgerMq } from '../../../bench/clusters/ledgermq.ts'
import { until } from '../../../bench/harness/system.ts'
import { RocketMq } from '../../../bench/peers/rocketmq.ts'
import { JAVA_OPTIONS } from '../differential/servers.ts'
import { Requests } from './requests.ts'
import {
  type Outcome,
  type RecordedTrial,
  recordTrials,
  SYSTEMS,
  type SystemName
} from './results.ts'
import { Trial } from './trial.ts'

const RELEASE = '5.5.1'
/**
 * The first two keep POP's state in RocksDB. The third locks a queue at a majority of brokers,
 * whose addresses a master learns only with the last (`BrokerController.syncBrokerMemberGroup`).
 */
const OPTIONS = [
  'popConsumerKVServiceInit=true',
  'popConsumerKVServiceEnable=true',
  'lockInStrictMode=true',
  'enableSlaveActingMaster=true'
]
const REPLICAS = 3
const IN_SYNC_TIMEOUT_MS = 120_000

const { values: options } = parseArgs({
  options: {
    trials: { type: 'string', default: '3' },
    only: { type: 'string', default: SYSTEMS.join() },
    record: { type: 'boolean', default: false }
  }
})
const commit = execFileSync('git', ['rev-parse', '--short=8', 'HEAD'], { encoding: 'utf8' }).trim()

// The JVMs do too little to repay the optimizing compiler.
process.env['JAVA_TOOL_OPTIONS'] = JAVA_OPTIONS.filter(option => option.startsWith('-X')).join(' ')

let cases = 0
for (const system of SYSTEMS.filter(name => options.only.split(',').includes(name))) {
  const isOurs = system === 'ledgermq'
  const trials: RecordedTrial[] = []
  for (let n = 1; n <= Number(options.trials); n++) {
    const outcome = await runTrial(system)
    trials.push({ system, version: isOurs ? commit : RELEASE, ...outcome })
    if (options.record) recordTrials(system, trials)
    let isOk = true
    for (const [subject, { count, lost, repeated }] of Object.entries(outcome.tallies)) {
      console.log(`# ${subject}: ${lost} lost and ${repeated} repeated of ${count}`)
      if (isOurs && lost + repeated > 0) isOk = false
    }
    console.log(`# a send succeeded after ${outcome.outageMs} ms`)
    console.log(`${isOk ? 'ok' : 'not ok'} ${++cases} - ${system}, trial ${n}`)
    if (!isOk) process.exitCode = 1
  }
}
console.log(`1..${cases}`)

function clusterOf(system: SystemName): LedgerMq | RocketMq {
  if (system === 'ledgermq') return new LedgerMq('fresh')
  const more = system === 'rocketmq-options' ? OPTIONS : []
  return new RocketMq({ version: RELEASE, mode: 'controller', more })
}

async function runTrial(system: SystemName): Promise<Outcome> {
  const cluster = clusterOf(system)
  const requests = new Requests('')
  const interrupt = () => void cluster.stop().finally(() => process.exit(1))
  process.once('SIGINT', interrupt).once('SIGTERM', interrupt)
  try {
    const reason = await cluster.start()
    if (reason !== null) throw new Error(reason)
    const target = await cluster.target()
    requests.address = target.address
    if (cluster instanceof RocketMq)
      await until(
        IN_SYNC_TIMEOUT_MS,
        async () => (await requests.inSyncReplicas()) === REPLICAS || null
      )
    return await new Trial(requests, target).run(() => cluster.killBroker(target.address))
  } finally {
    await requests.close()
    await cluster.stop()
    process.off('SIGINT', interrupt).off('SIGTERM', interrupt)
  }
}
