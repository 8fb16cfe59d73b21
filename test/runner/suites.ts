/**
 * Declares all suites, and their steps in each schedule, from which `.ci/run` and the workflows take
 * theirs. `commit(2, '--seeds 1..9')` takes two minutes on each commit; steps.ts explains the fields.
 */
import { TARGET_NAMES as FUZZ_TARGETS } from '../programs/robustness/parsers/targets.ts'
import { TARGETS, type Target } from '../programs/search/targets.ts'
import { DISK, OWN_PROCESS, testFiles } from './declarations.ts'
import { commit, night, release, type Step, type Suite } from './steps.ts'

const JAVA = ['java', 'mvn']

const program = (path: string): string => `node build/test/programs/${path}.js`

function interop(
  name: string,
  option: string,
  rest: Omit<Suite, 'name' | 'command' | 'cores'>
): Suite {
  const command = `scripts/test/interop.sh ${option}`.trim()
  return { name, command, needs: JAVA, results: 'output', cores: 1, ...rest }
}

const tiers = (): Suite[] => [
  {
    name: 'default',
    checks: 'units, brokers, clients, gateways and processes, with only Node.js',
    after: 'each commit',
    command: 'scripts/test.sh',
    results: 'folder',
    cores: 'all',
    steps: [night(3)]
  },
  {
    name: 'thorough',
    readsTypes: true,
    checks: 'default, plus types, format and lint, long scenarios, and tests with other programs',
    after: 'each pull request',
    command: 'scripts/test.sh --all',
    needs: [...new Set(testFiles().flatMap(file => file.needs))].filter(
      need => need !== OWN_PROCESS && need !== DISK
    ),
    results: 'folder',
    cores: 'all',
    steps: [
      commit(19),
      night(22, '', {
        env: {
          RAFT_CORE_RUNS: '1500',
          CRASH_SEEDS: '20',
          RECOVERY_SEEDS: '6',
          COMPACTED_SEEDS: '20'
        }
      })
    ]
  },
  {
    name: 'secrets',
    readsTypes: true,
    checks: 'changes each secret of secrets.md under load, and then tries the old one',
    after: 'src/broker/features/access/accounts, src/platform/tls, src/admin/access',
    command:
      'env TEST_DRILL=1 scripts/test.sh --all test/broker/features/access/accounts/secrets.test.ts',
    results: 'folder',
    cores: 1,
    steps: [night(2)]
  },
  {
    name: 'checklist',
    readsTypes: true,
    checks: "the gateways' tests with the settings of the security checklist",
    after: 'src/gateway, src/mqtt, src/amqp, that checklist',
    command: 'env TEST_CHECKLIST=1 scripts/test.sh --all test/gateway/ test/mqtt/ test/amqp/',
    results: 'folder',
    cores: 'all',
    steps: [night(2)]
  }
]

function search({ name, share, release }: Target): Step {
  const minutes = Math.round((120 * share) / TARGETS.reduce((sum, each) => sum + each.share, 0))
  const needs = release === undefined ? [] : JAVA
  return night(minutes, `--only ${name} --minutes ${minutes} --workers 2`, { needs })
}

const SIMULATIONS: Suite[] = [
  {
    name: 'sim',
    checks:
      'clusters on simulated time, disks and networks: --seeds 1..500; --depth core for bare Raft',
    after: 'src/raft, src/store',
    command: `env TZ=UTC ${program('sim/main')}`,
    cores: 'spare',
    steps: [
      // With --first, a batch does not count the rules, which saves a quarter of its time.
      commit(0.5, '--seeds 1..2 --first'),
      // Their logs begin just below 2^32 and 2^48.
      commit(0.25, '--seeds 33..33 --first'),
      commit(0.25, '--seeds 49..49 --first'),
      night(1, '--seeds 2000000001..2000000002 --first'),
      commit(0.5, '--seeds 1..2 --with bucket --first'),
      commit(0.25, '--seeds 33..33 --with bucket --first'),
      commit(0.5, '--seeds 1..1 --with scaling'),
      commit(0.5, '--seeds 2..2 --with backlogs'),
      night(8, '--seeds 3..24 --with backlogs'),
      // Healthy clusters with default settings.
      commit(0.5, '--seeds 3000000001..3000000003'),
      night(8, '--seeds 3000000004..3000000060'),
      night(8, '--seeds 2000000001..2000000040 --with scaling'),
      night(5, '--seeds 3..24'),
      night(2, '--seeds 10000001..10000008'),
      night(3, '--seeds 1500000001..1500000008'),
      night(3, '--seeds 2000000003..2000000008'),
      night(1, '--seeds 3..4 --with bucket')
    ]
  },
  {
    name: 'sim-groups',
    checks: 'scripted runs of simulated clusters with several groups and small caches',
    after: 'the simulation, routes, reads of the log',
    command: `env TZ=UTC ${program('sim/severalGroups')}`,
    results: 'output',
    cores: 'spare',
    steps: [commit(0.5)]
  },
  {
    name: 'sim-keys',
    checks: 'order by key on a simulated log: 1..2000',
    after: 'order by key',
    command: program('sim/keyOrder/main'),
    cores: 'spare',
    steps: [night(2.5, '1..2000')]
  },
  {
    name: 'sim-forks',
    checks: 'consumers through restores and forced failovers: 1..40',
    after: 'src/store/epochs, consumer offsets',
    command: program('sim/forks/main'),
    cores: 'spare',
    steps: [night(7, '1..40')]
  },
  {
    name: 'exhaustive',
    checks: 'all executions of recovery after a power loss within small bounds; --quick for fewer',
    after: 'src/raft/core',
    command: program('exhaustive/main'),
    results: 'output',
    cores: 'spare',
    steps: [night(10, '--verify-keys')]
  },
  {
    name: 'search',
    checks: 'fresh seeds of all simulations, the model and the differential test: --minutes 10',
    after: 'src/raft, src/store, src/broker',
    command: `env TZ=UTC ${program('search/main')}`,
    results: 'output',
    cores: 'all',
    // Two hours, in a step for each target: --resume then repeats only the one that has failed.
    steps: [search(TARGETS[0]), ...TARGETS.slice(1).map(search)]
  },
  {
    name: 'mutants',
    checks: 'planted bugs, each of which must be found',
    after: 'the simulation',
    command: program('sim/mutants'),
    cores: 'all',
    steps: [release(60, '--workers 2')]
  },
  {
    name: 'coverage',
    checks: 'lists the lines of src/raft and src/store that their tests do not reach',
    after: 'new code there',
    command: program('coverage/main'),
    cores: 'all',
    steps: [release(5)]
  },
  {
    name: 'mutation',
    checks: 'generated bugs, each of which needs a failing test or a reason: --sample 1..100',
    after: 'src/raft/log; append, checkpoint and retention of src/store',
    command: program('coverage/mutate'),
    cores: 'all',
    steps: [release(45, '--sample 1..100')]
  },
  {
    name: 'model',
    checks: 'all features at once against a reference model: --seeds 1..500',
    after: 'src/broker, consumers',
    command: `env TZ=UTC ${program('model/main')}`,
    cores: 1,
    steps: [night(9, '--seeds 6..120')]
  },
  {
    name: 'combinations',
    checks:
      'each kind of topic with each command and consumer state; CELLS="lite gRPC" selects rows',
    after: 'a kind of topic, a delivery mode',
    command: `env CELLS="\${CELLS:-.}" TAP_TIMEOUT=1200 ${program('combinations/table.test')}`,
    cores: 1,
    steps: [night(5)]
  }
]

const CHAOS_FAULTS = [
  'kill-leader,kill-all,pause-leader,restart-leader,name-server,stall-leader',
  'hard-flip-log,hard-shorten-log,hard-zero-log,flip-log,state,queues,disk-full-leader,fail-sync-leader',
  'partition-leader,partition-peers,one-way-out,one-way-in,slow-link-leader,clock-leader',
  'bucket-killed-kill-leader,bucket-503 --bucket 4'
]

const FAULTS: Suite[] = [
  {
    name: 'chaos',
    checks: 'processes under load that are killed, partitioned or damaged: --minutes 20',
    after: 'recovery',
    command: program('chaos/main'),
    needs: ['root', 'ip', 'openssl', 'nats-server'],
    results: 'file',
    cores: 1.5,
    isIsolated: true,
    steps: [
      commit(
        1.5,
        '--minutes 10 --once --seed 5 --only kill-leader,hard-flip-log,disk-full-leader,partition-peers'
      ),
      ...CHAOS_FAULTS.flatMap((faults, at) => [
        night(3, `--minutes 10 --once --seed ${at + 1} --only ${faults}`),
        night(1, `--minutes 10 --once --seed ${at + 1} --only ${faults} --plain`)
      ]),
      night(22, '--minutes 20'),
      night(21, '--minutes 20 --plain')
    ]
  },
  {
    name: 'lasting-faults',
    checks: 'processes with slow disks, slow links and stalls',
    after: 'elections, timeouts',
    command: program('lastingFaults/main'),
    needs: ['root', 'ip', 'cc', ...JAVA],
    results: 'output',
    cores: 2,
    isIsolated: true,
    steps: [
      night(
        1.5,
        '--tap --seconds 20 --slack 3000 --only kill-400|sync-two-1500|hung-leader|rate-40'
      ),
      release(20, '--tap --slack 3000')
    ]
  },
  {
    name: 'soak',
    checks:
      'that memory, files and state level off: hours (of processes), year and quiet (moved clock)',
    after: 'caches, state by topic, group, key or client',
    command: program('soak/main'),
    needs: ['root', 'ip', 'openssl'],
    cores: 1.5,
    isIsolated: true,
    steps: [
      night(3, 'quiet --out build/soak-quiet'),
      // Too short to judge growth: they check the program, and that no message is lost.
      night(6, 'hours --minutes 5 --round-seconds 5'),
      night(1.5, 'hours --minutes 1 --round-seconds 5 --plain --out build/soak-plain'),
      release(122, 'hours'),
      release(20, 'year --per-kind 3 --out build/soak-year', { cores: 'all' })
    ]
  },
  {
    name: 'fuzz',
    checks: 'hostile input for brokers and name servers',
    after: 'codecs, limits',
    command: program('robustness/fuzz'),
    cores: 2,
    steps: [night(0.5, '--members 1 --seed 46 --seconds 20'), night(5, '--seconds 300')]
  },
  {
    name: 'fuzz-parsers',
    checks: 'no parser of ours crashes or stalls within 512 MiB: --only TARGET --seconds 600',
    after: 'parsers, codecs, file formats',
    command: program('robustness/fuzzParsers'),
    cores: 'spare',
    steps: [
      commit(0.5, '--seed 1 --inputs 1000 --seconds 2'),
      ...FUZZ_TARGETS.map(target => release(11, `--only ${target} --seconds 600`)),
      night(10, '--seconds 60')
    ]
  },
  {
    name: 'bad-clients',
    checks: 'many misbehaving clients beside a well-behaved one',
    after: 'connections, limits',
    command: program('robustness/badClients'),
    cores: 'all',
    steps: [night(5)]
  },
  {
    name: 'full-tables',
    checks: 'tables filled to their rejection within 512 MiB, then a failover and a restart',
    after: 'tables, limits',
    command: program('production/fullTables'),
    cores: 'all',
    steps: [night(20)]
  },
  {
    name: 'sites',
    checks: 'two sites 50 ms apart: switchover, partition, failover and failback under load',
    after: 'src/broker/features/cluster/sites, src/broker/features/cluster/slaves',
    command: 'node build/bench/scenarios/sites.js',
    needs: ['root', 'cc'],
    cores: 2,
    isIsolated: true,
    steps: [night(3)]
  }
]

const COMPATIBILITY: Suite[] = [
  {
    name: 'differential',
    checks: 'the same requests to RocketMQ 5.5.1 and 4.9.7 and to LedgerMQ',
    after: 'responses, stored messages',
    command: program('differential/main'),
    needs: JAVA,
    results: 'output',
    cores: 1,
    steps: [night(1.5, '--release 5.5.1 --seeds 1..20 --steps 100'), night(10)]
  },
  {
    name: 'migration',
    checks: 'the runbook docs/start/migration.md on a real RocketMQ, there and back: --seeds 1..5',
    after: 'src/migration, that page',
    command: program('migration/main'),
    needs: ['root', 'ip', 'openssl', 'pgrep', ...JAVA],
    results: 'output',
    cores: 1,
    isIsolated: true,
    steps: [
      commit(2.5, '--release 4.9.7 --source master --seeds 1'),
      night(4, '--release 4.9.7 --source dledger --seeds 1'),
      night(3, '--release 4.9.7 --source dledger --seeds 1 --plain'),
      night(20, '--seeds 1..5')
    ]
  },
  {
    name: 'failover-state',
    checks: "what a failover keeps, beside RocketMQ 5.5.1's controller mode: --trials 3 --record",
    after: 'replicated tables, timers, POP, locks',
    command: program('failoverState/main'),
    needs: ['git', ...JAVA],
    results: 'output',
    cores: 'all',
    steps: [release(7, '--trials 1')]
  },
  interop('remoting', '', {
    checks: "RocketMQ's Java client; --client all adds 5.3.3 and Go, --group selects scenarios",
    after: 'the protocol',
    needs: [...JAVA, 'go'],
    steps: [night(25, '--client all', { maySkip: true })]
  }),
  {
    name: 'client-faults',
    checks: 'what the official clients lose, repeat and wait under faults: --only kill',
    after: 'the supervisor, forwarding, temporary rejections',
    command: program('interop/faults/main'),
    needs: [
      'root',
      'ip',
      'openssl',
      'cc',
      'go',
      'python3',
      'curl',
      'haproxy',
      'keepalived',
      ...JAVA
    ],
    results: 'output',
    cores: 2,
    isIsolated: true,
    steps: [
      // gRPC's simple consumer can wait 5 s at a group that has no messages.
      commit(3, '--only kill --clients java5,go,grpc --slack 30000'),
      // With TLS, Go's goal allows for a pull that times out. Here it does not.
      commit(1.5, '--plain --only kill --clients java5,go --slack 17000'),
      night(
        30,
        '--only kill,kill-all,machine,machine-poll,quorum,disks,restart,quota --slack 30000'
      ),
      // A group that gets no sends after its election stalls the simple consumer for 20 s.
      night(2, '--only kill --clients grpc --slack 10000'),
      night(8, '--only scaling'),
      night(6, '--only addresses --clients java5,go,grpc,own'),
      night(16, '--only rollout,retired,proxy-link,follower'),
      night(5, '--only balancer', { needs: ['nginx'] }),
      night(17, '--only start-kill,start-quorum,start-reset,start-scaling', { needs: ['cargo'] }),
      // A consumer that misses the crash stalls for about 30 s, which is more than the slack.
      night(30, '--plain --slack 17000'),
      night(4, '--plain --address haproxy --only kill-all,machine --clients java5'),
      night(4, '--plain --address keepalived --only kill-all,machine --clients java4,java5')
    ]
  },
  interop('remoting-acl', '--acl', {
    checks: "RocketMQ's Java client with signed requests",
    after: 'src/broker/features/access/accounts',
    steps: [night(5)]
  }),
  interop('rocketmq-tests', '--suite', {
    checks: "RocketMQ's integration tests: 4.9.7 or 5.3.3",
    after: 'the protocol',
    steps: [night(10, '4.9.7'), night(10, '5.3.3')]
  }),
  interop('rocketmq-examples', '--examples', {
    checks: "RocketMQ's example programs: 4.9.8, 5.3.3 or go",
    after: 'the protocol',
    needs: [...JAVA, 'go'],
    steps: [release(5, '4.9.8'), release(5, '5.3.3'), release(5, 'go')]
  }),
  interop('pop', '--pop', {
    checks: "POP with RocketMQ's client and proxy; ours for our proxy",
    after: 'POP',
    steps: [night(3), night(2, 'ours')]
  }),
  interop('lite', '--lite', {
    checks: 'lite topics with the gRPC client',
    after: 'lite topics',
    steps: [night(2)]
  }),
  interop('grpc', '--grpc', {
    checks: 'the gRPC clients of five languages',
    after: 'src/proxy',
    needs: [...JAVA, 'go', 'python3', 'cargo'],
    steps: [night(15)]
  }),
  interop('readers', '--readers', {
    checks: "Flink, Spark (a JDK 8 in JAVA8_HOME) and Rust's client through failovers and restores",
    after: 'src/store/epochs, pulls, offsets',
    needs: [...JAVA, 'java8', 'git', 'cargo'],
    steps: [release(30)]
  }),
  interop('streams', '--streams', {
    checks: 'RocketMQ Streams',
    after: 'static topics',
    steps: [release(2)]
  }),
  interop('paho', '--mqtt', {
    checks: "Eclipse Paho's suite for MQTT",
    after: 'src/mqtt, src/gateway',
    needs: ['python3', 'git'],
    steps: [night(4)]
  }),
  interop('hivemq', '--hivemq', {
    checks: "HiveMQ's MQTT client",
    after: 'src/mqtt, src/gateway',
    steps: [night(1)]
  }),
  interop('jms', '--jms', {
    checks: 'Apache Qpid JMS',
    after: 'src/amqp, src/gateway',
    steps: [night(4)]
  }),
  interop('access', '--access', {
    checks: 'JMS, MQTT, gRPC and remoting clients of two teams, with TLS and accounts',
    after: 'src/access',
    steps: [night(1)]
  })
]

const DOCUMENTS: Suite[] = [
  {
    name: 'api',
    readsTypes: true,
    checks: 'every export is documented, and the API reference has no dead link',
    after: "the client's exports",
    command: 'scripts/docs/api.sh',
    cores: 'spare',
    steps: [commit(0.5)]
  },
  {
    name: 'site',
    checks: "the documentation site's links, layout and search",
    after: 'docs',
    command: `scripts/docs/site.sh >&2 && ${program('docs/site')}`,
    needs: ['chromium'],
    results: 'output',
    cores: 1,
    isIsolated: true,
    steps: [night(1.5)]
  },
  {
    name: 'examples',
    readsTypes: true,
    checks: 'the examples in the documents',
    after: 'docs, the client',
    command: program('docs/examples'),
    needs: ['mosquitto_pub'],
    results: 'output',
    cores: 0.5,
    steps: [night(6)]
  },
  {
    name: 'operating',
    checks: 'the command lines of the operating guides, from the release archive on three machines',
    after: 'docs/operating, src/admin, scripts/install.sh',
    command: program('operating/main'),
    needs: ['root', 'weed', ...JAVA],
    results: 'output',
    cores: 0.5,
    isIsolated: true,
    steps: [night(8)]
  },
  {
    name: 'life',
    checks:
      'a cluster of `mqadmin init` under load: a migration, changes, an upgrade and a recovery',
    after: 'src/admin/init, src/launch/install, scripts/install.sh',
    command: program('operating/life'),
    needs: ['root', ...JAVA],
    results: 'output',
    cores: 1,
    isIsolated: true,
    steps: [night(15)]
  },
  {
    name: 'deleted-lines',
    checks: 'that the start or `check` names each line of `mqadmin init` that one machine lacks',
    after: 'src/admin/init, src/broker/config',
    command: program('operating/deletedLines'),
    needs: ['root'],
    results: 'output',
    cores: 1,
    isIsolated: true,
    steps: [night(10)]
  },
  {
    name: 'postgres',
    checks: 'the recipes in examples/postgres, killed at their critical steps',
    after: 'those, src/client/mq/transacting.ts',
    command: program('postgres/main'),
    needs: ['postgres'],
    results: 'output',
    cores: 0.5,
    steps: [night(1)]
  }
]

const RELEASE: Suite[] = [
  {
    name: 'fresh-clone',
    readsTypes: true,
    checks: 'a fresh clone starts with only the runtime dependencies',
    after: 'scripts/build.sh, dependencies',
    command: program('release/freshClone'),
    results: 'output',
    cores: 2,
    isIsolated: true,
    steps: [night(1.5)]
  },
  {
    name: 'upgrade',
    checks: 'a cluster of the last release, upgraded and downgraded under load',
    after: 'wire and disk formats',
    command: program('release/upgrade'),
    needs: ['root', 'ip', 'openssl', 'git', ...JAVA],
    results: 'output',
    cores: 1.5,
    isIsolated: true,
    steps: [night(8), night(3, '--plain')]
  },
  {
    name: 'packages',
    readsTypes: true,
    checks: 'the npm packages with other tools: compilers, runtimes, bundlers or runners',
    after: "the packages' contents",
    command: program('release/packages'),
    results: 'output',
    cores: 1,
    steps: [night(5)]
  },
  {
    name: 'installs',
    readsTypes: true,
    checks: 'a failover after an installation from each source: package, archive or git',
    after: 'package.json, scripts/build.sh, scripts/release/archive.sh',
    command: program('release/installs'),
    needs: ['root', 'ip', 'git'],
    results: 'output',
    cores: 2,
    isIsolated: true,
    steps: [night(4)]
  },
  {
    name: 'alerts',
    checks: 'each alert fires and resolves on a real cluster',
    after: 'deploy/prometheus, metrics, conditions',
    command: `unshare -mn ${program('alerts/main')}`,
    needs: ['root', 'prometheus', 'rclone'],
    cores: 1,
    isIsolated: true,
    steps: [night(30)]
  },
  {
    name: 'chart',
    checks: 'what the chart renders; rewrites its schema and the plain manifests',
    after: 'the chart, deploy/prometheus',
    command: 'scripts/release/check-chart.sh',
    needs: ['helm'],
    cores: 'all',
    steps: [release(0.5)]
  },
  {
    name: 'kubernetes',
    readsTypes: true,
    checks: "the chart's examples on a real control plane, changed under load",
    after: 'the chart, membership changes',
    command: program('kubernetes/main'),
    needs: ['root', 'etcd', 'kube-apiserver', 'kubectl', 'helm', 'weed', 'go'],
    cores: 'all',
    steps: [release(45)]
  },
  {
    name: 'image',
    readsTypes: true,
    checks: 'the image and compose.yml, without Docker',
    after: 'Dockerfile, compose.yml, scripts/release/archive.sh',
    command: 'scripts/release/try-image.sh',
    needs: ['root', 'buildah', 'debootstrap', 'ip'],
    cores: 'all',
    steps: [night(5)]
  },
  {
    name: 'counts',
    checks: 'calls, requests, log writes and bytes read for a message',
    after: 'a hot path',
    command: 'node build/bench/counts/main.js',
    cores: 'spare',
    steps: [commit(1.5)]
  },
  {
    name: 'speed',
    checks: "throughput, relative to this machine's capacity",
    after: 'a hot path',
    command: 'node build/bench/run.js --guard',
    cores: 'all',
    steps: [night(1.5)]
  }
]

function benchmark(
  name: string,
  file: string,
  rest: Omit<Suite, 'name' | 'command' | 'cores'>
): Suite {
  return {
    name: `bench-${name}`,
    command: `node build/bench/scenarios/${file}.js`,
    cores: 'all',
    ...rest
  }
}

/** The documents cite these. */
const BENCHMARKS: Suite[] = [
  benchmark('backlog', 'backlog', {
    checks: 'consumers of 100 topics that catch up, and lookups, relative to RocketMQ',
    after: 'src/store/read, src/store/pages',
    needs: ['root', ...JAVA],
    steps: [release(25)]
  }),
  benchmark('retention', 'retention', {
    checks: 'that disks which turn over lose no backlog, and the cost of moving messages',
    after: 'src/store/retention, src/store/moved',
    needs: ['root'],
    steps: [release(18)]
  }),
  benchmark('delays', 'delays', {
    checks: 'that none of a million delayed messages is lost, repeated or early',
    after: 'src/broker/schedule',
    steps: [release(12, '--restart --group')]
  }),
  benchmark('quotas', 'quotas', {
    checks: "one account's latency while another exceeds its quota, and the cost of quotas",
    after: 'quotas',
    steps: [release(3, '--cost-rounds 0'), release(1, '--profile 15')]
  }),
  benchmark('scale', 'scale', {
    checks: 'memory and sends with 10 000 topics and 5 000 clients',
    after: 'state by topic, group or client',
    steps: [release(5)]
  }),
  benchmark('console', 'console', {
    checks: "the console's lists with 10 000 topics",
    after: 'src/dashboard',
    steps: [release(5)]
  }),
  benchmark('groups', 'groups', {
    checks: 'sends to three groups, relative to one',
    after: 'a hot path',
    steps: [release(3)]
  }),
  benchmark('keys', 'manyKeys', {
    checks: 'the memory for each key in flight',
    after: 'order by key',
    steps: [release(3)]
  }),
  benchmark('jobs', 'jobs', {
    checks: 'jobs through our client, relative to BullMQ',
    after: 'src/client/mq',
    needs: ['redis-server'],
    steps: [release(10)]
  }),
  benchmark('migration', 'migration', {
    checks: 'the rate of copying a running RocketMQ',
    after: 'src/migration',
    needs: JAVA,
    steps: [release(10, '--source dledger'), release(10, '--source master')]
  }),
  benchmark('tiered', 'tiered', {
    checks: 'disk space, reads and sends with tiered storage',
    after: 'src/tiered',
    needs: ['weed', 'rclone'],
    steps: [release(2, 'disk'), release(3, 'read'), release(3, 'sends')]
  }),
  {
    name: 'bench-gateways',
    checks: "the MQTT gateway's rate, and its memory for each session",
    after: 'src/mqtt, src/gateway',
    command: 'bench/scenarios/gateways.sh',
    cores: 'all',
    steps: [release(3, 'rate'), release(5, 'away'), release(3, 'connected 10000')]
  }
]

/** Returns the suites of all sections. */
export function allSuites(): Suite[] {
  return Object.values(suitesBySection()).flat()
}

/** Returns the suites by their section of the list. */
export function suitesBySection(): Record<string, Suite[]> {
  return {
    'Test files': tiers(),
    'Simulations and models': SIMULATIONS,
    'Faults in real processes': FAULTS,
    'RocketMQ and other clients': COMPATIBILITY,
    Documents: DOCUMENTS,
    'Release and deployment': RELEASE,
    Benchmarks: BENCHMARKS
  }
}
