import process from 'node:process'
import { readToolCredentials, runMqadmin } from '../admin/index.ts'
import { isHost } from '../protocol/index.ts'
import { run, VERBS, type Verb } from './fastTry/commands.ts'
import {
  CONFS,
  GROUPS_CONF,
  LOOPBACK,
  parsePortOffset,
  RAFT_CONFS,
  readLayout
} from './fastTry/layout.ts'
import { Processes } from './fastTry/processes.ts'
import { commandIo, localPlatform } from './startup/environment.ts'
import { main } from './startup/lifetime.ts'

const USAGE = `Usage: scripts/fast-try.sh [${VERBS.join('|')}] [namesrv|n0|n1|n2|n3|n4|proxy|mqtt|amqp|dashboard|s3|leader]
       scripts/fast-try.sh --conf ${CONFS.join('|')}
       scripts/fast-try.sh --groups 1|2|3

Runs a name server and three brokers on this machine. Default: start, for all of them.
  start     starts whatever is not running, then sends and receives a few messages
  stop      stops gracefully: a leader hands over first and serves until its clients have moved
  restart   stop and start
  kill      kill -9 of a broker: its supervisor serves its clients and starts it again
  kill machine  kill -9 of the supervisor too: the broker stays down
  status    shows what runs and who leads
  open [HOST]  restarts the cluster for other machines and containers too. It has no accounts: everyone
            who reaches this machine can use it. Clients are told HOST, by default an address of this machine
  close     restarts it for this machine only, as it is at first
  clean     kills everything and removes all data, logs and configuration

"start proxy" also runs the proxy for gRPC clients (RocketMQ 5), "start mqtt" and "start amqp" the
gateways for MQTT and JMS clients, "start dashboard" the web console.
"start s3" starts a new cluster with SeaweedFS as tiered storage, and reads a message from there.
n3 and n4 are spare brokers: "start n3" starts one and prints the command that adds it to the group.
After that, all of them belong to the cluster like the others.

--conf starts the brokers of that folder in conf instead of one Raft group: masters and slaves, or, with
${GROUPS_CONF} or --groups, up to three groups as on three machines. It is needed once: later commands know
the cluster until "clean". Brokers are named as their files: "stop broker-a-s", "kill machine a-m1".

The brokers use copies of conf/dledger/broker-n0.conf … n4.conf in /tmp/rmqstore/conf. Change them
there, or with mqadmin updateBrokerConfig. A copy is kept until "clean", or until its original changes.
PORT_OFFSET=1000 in the environment shifts all ports, and uses a separate directory.`

await main(async () => {
  const words = process.argv.slice(2)
  const groupsAt = words.indexOf('--groups')
  const groups = words[groupsAt + 1] ?? ''
  if (groupsAt >= 0) words.splice(groupsAt, 2, '--conf', RAFT_CONFS[Number(groups) - 1] ?? groups)
  const at = words.indexOf('--conf')
  const conf = at < 0 ? null : (words.splice(at, 2)[1] ?? '')
  if (words[0] === 'kill' && words[1] === 'machine') words.splice(0, 2, 'kill machine')
  const [verb = 'start', target, ...more] = words
  if (verb === 'help' || verb === '-h' || verb === '--help') {
    console.log(USAGE)
    return
  }
  const wrongConf = conf === null || [...CONFS, ...RAFT_CONFS].includes(conf) ? undefined : conf
  const isTargetWrong = verb === 'close' || (verb === 'open' && !isHost(target ?? ''))
  const wrong = isVerb(verb) ? ((isTargetWrong ? target : undefined) ?? more[0] ?? wrongConf) : verb
  if (!isVerb(verb) || wrong !== undefined) {
    console.error(`Unexpected "${wrong}": see scripts/fast-try.sh help.`)
    process.exitCode = 1
    return
  }
  const platform = localPlatform()
  const root = process.env['LEDGERMQ_HOME'] ?? '.'
  const offset = parsePortOffset(process.env['PORT_OFFSET'])
  const layout = await readLayout(
    root,
    offset,
    platform.disk,
    conf,
    verb === 'start' && target === 's3',
    verb === 'open' ? (target ?? '') : verb === 'close' ? LOOPBACK : null
  )
  await run(
    {
      platform,
      layout,
      processes: new Processes(root, platform),
      credentials: await readToolCredentials(commandIo(platform)),
      print: line => console.log(line),
      mqadmin: (...argv) => runMqadmin(argv, commandIo(platform))
    },
    verb,
    target ?? null
  )
})

function isVerb(word: string): word is Verb {
  return (VERBS as readonly string[]).includes(word)
}
