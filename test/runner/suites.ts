/** Declares all suites: the tiers of test files, and the programs. `scripts/suite.sh` lists them. */
import { DISK, OWN_PROCESS, testFiles } from './declarations.ts'

export interface Suite {
  readonly name: string
  readonly checks: string
  /** The changes after which to run it. */
  readonly after: string
  /** Shell command, to which the caller's arguments are appended. */
  readonly command: string
  /** `root`, which includes Linux namespaces, and programs besides Node.js. */
  readonly needs?: readonly string[]
  /** Whether it reads declaration files, which only the type check writes. */
  readonly readsTypes?: true
  /**
   * Where its results are: TAP on standard output, TAP in the file after `--tap`, or reports in the
   * folder TAP_REPORTS. Without this, the exit status is its only result.
   */
  readonly results?: 'output' | 'file' | 'folder'
}

const JAVA = ['java', 'mvn']

const program = (path: string): string => `node build/test/programs/${path}.js`

function interop(name: string, option: string, rest: Omit<Suite, 'name' | 'command'>): Suite {
  const command = `scripts/test/interop.sh ${option}`.trim()
  return { name, command, needs: JAVA, results: 'output', ...rest }
}

const tiers = (): Suite[] => [
  {
    name: 'fast',
    checks: 'units, codecs, golden scripts, and brokers in one process',
    after: 'each change',
    command: 'scripts/test.sh --fast',
    results: 'folder'
  },
  {
    name: 'default',
    checks:
      "fast, plus clients, gateways, processes, hostile input and the simulation's known seeds",
    after: 'each commit',
    command: 'scripts/test.sh',
    results: 'folder'
  },
  {
    name: 'thorough',
    readsTypes: true,
    checks: 'default, plus format and lint, long scenarios, and tests with other programs',
    after: 'each pull request',
    command: 'scripts/test.sh --all',
    needs: [...new Set(testFiles().flatMap(file => file.needs))].filter(
      need => need !== OWN_PROCESS && need !== DISK
    ),
    results: 'folder'
  },
  {
    name: 'checklist',
    checks: "the gateways' tests with the settings of the security checklist",
    after: 'src/gateway, src/mqtt, src/amqp, that checklist',
    command: 'env TEST_CHECKLIST=1 scripts/test.sh test/gateway/ test/mqtt/ test/amqp/',
    results: 'folder'
  }
]

const SIMULATIONS: Suite[] = [
  {
    name: 'sim',
    checks:
      'clusters on simulated time, disks and networks: --seeds 1..500; --depth core for bare Raft',
    after: 'src/raft, src/store',
    command: `env TZ=UTC ${program('sim/main')}`
  },
  {
    name: 'sim-keys',
    checks: 'order by key on a simulated log: 1..2000',
    after: 'order by key',
    command: program('sim/keyOrder/main')
  },
  {
    name: 'sim-forks',
    checks: 'consumers through restores and forced failovers: 1..40',
    after: 'src/store/epochs, consumer offsets',
    command: program('sim/forks/main')
  },
  {
    name: 'exhaustive',
    checks: 'all executions of recovery after a power loss within small bounds; --quick as in CI',
    after: 'src/raft/core',
    command: program('exhaustive/main'),
    results: 'output'
  },
  {
    name: 'search',
    checks: 'fresh seeds of all simulations, the model and the differential test: --minutes 10',
    after: 'src/raft, src/store, src/broker; runs each night',
    command: `env TZ=UTC ${program('search/main')}`,
    results: 'output'
  },
  {
    name: 'regressions',
    checks: 'the seeds of simulated clusters that have found a bug',
    after: 'src/raft, src/store',
    command: `env TZ=UTC CLUSTER_SEEDS=true TAP_TIMEOUT=1200 ${program('search/regressions.test')}`,
    results: 'output'
  },
  {
    name: 'mutants',
    checks: 'planted bugs, each of which must be found',
    after: 'the simulation',
    command: program('sim/mutants')
  },
  {
    name: 'coverage',
    checks: 'lists the lines of src/raft and src/store that their tests do not reach',
    after: 'new code there',
    command: program('coverage/main')
  },
  {
    name: 'mutation',
    checks: 'generated bugs, each of which needs a failing test or a reason: --sample 1..100',
    after: 'src/raft/log; append, checkpoint and retention of src/store',
    command: program('coverage/mutate')
  },
  {
    name: 'model',
    checks: 'all features at once against a reference model: --seeds 1..500',
    after: 'src/broker, consumers',
    command: `env TZ=UTC ${program('model/main')}`
  },
  {
    name: 'combinations',
    checks:
      'each kind of topic with each command and consumer state; CELLS="lite gRPC" selects rows',
    after: 'a kind of topic, a delivery mode',
    command: `env CELLS="\${CELLS:-.}" TAP_TIMEOUT=1200 ${program('combinations/table.test')}`
  }
]

const FAULTS: Suite[] = [
  {
    name: 'chaos',
    checks: 'processes under load that are killed, partitioned or damaged: --minutes 20',
    after: 'recovery',
    command: program('chaos/main'),
    needs: ['root', 'ip', 'nats-server'],
    results: 'file'
  },
  {
    name: 'lasting-faults',
    checks: 'processes with slow disks, slow links and stalls; 20 minutes',
    after: 'elections, timeouts',
    command: program('lastingFaults/main'),
    needs: ['root', 'ip', 'cc'],
    results: 'output'
  },
  {
    name: 'soak',
    checks: 'that memory, files and state level off: hours (of processes), year (of a moved clock)',
    after: 'caches, state by topic, group, key or client',
    command: program('soak/main'),
    needs: ['root', 'ip']
  },
  {
    name: 'fuzz',
    checks: 'hostile input for brokers and name servers',
    after: 'codecs, limits',
    command: program('robustness/fuzz')
  },
  {
    name: 'bad-clients',
    checks: 'many misbehaving clients beside a well-behaved one',
    after: 'connections, limits',
    command: program('robustness/badClients')
  },
  {
    name: 'failover',
    checks: "killed leaders under RocketMQ's Java clients with default settings",
    after: 'elections, forwarding, src/launch/supervisor',
    command: 'node build/bench/scenarios/failover.js',
    needs: JAVA
  },
  {
    name: 'sites',
    checks: 'two sites 50 ms apart: switchover, partition, failover and failback under load',
    after: 'src/broker/cluster/sites, src/broker/cluster/slaves',
    command: 'node build/bench/scenarios/sites.js',
    needs: ['root', 'cc']
  }
]

const COMPATIBILITY: Suite[] = [
  {
    name: 'differential',
    checks: 'the same requests to RocketMQ 5.5.1 and 4.9.7 and to LedgerMQ',
    after: 'responses, stored messages',
    command: program('differential/main'),
    needs: JAVA,
    results: 'output'
  },
  {
    name: 'migration',
    checks: 'the runbook docs/start/migration.md on a real RocketMQ, there and back: --seeds 1..5',
    after: 'src/migration, that page',
    command: program('migration/main'),
    needs: ['root', 'ip', 'pgrep', ...JAVA]
  },
  interop('remoting', '', {
    checks: "RocketMQ's Java client; --client all adds 5.3.3 and Go, --group selects scenarios",
    after: 'the protocol'
  }),
  {
    name: 'client-faults',
    checks: 'what the official clients lose, repeat and wait under faults: --only kill; 30 minutes',
    after: 'the supervisor, forwarding, temporary rejections',
    command: program('interop/faults/main'),
    needs: ['root', 'ip', 'cc', 'go', ...JAVA],
    results: 'output'
  },
  interop('remoting-acl', '--acl', {
    checks: "RocketMQ's Java client with signed requests",
    after: 'src/broker/security'
  }),
  interop('rocketmq-tests', '--suite', {
    checks: "RocketMQ's integration tests: 4.9.7 or 5.3.3",
    after: 'the protocol'
  }),
  interop('rocketmq-examples', '--examples', {
    checks: "RocketMQ's example programs: 4.9.8, 5.3.3 or go",
    after: 'the protocol'
  }),
  interop('pop', '--pop', {
    checks: "POP with RocketMQ's client and proxy; ours for our proxy",
    after: 'POP'
  }),
  interop('lite', '--lite', { checks: 'lite topics with the gRPC client', after: 'lite topics' }),
  interop('grpc', '--grpc', {
    checks: 'the gRPC clients of five languages, where their tools are installed',
    after: 'src/proxy',
    needs: []
  }),
  interop('readers', '--readers', {
    checks: "Flink, Spark (a JDK 8 in JAVA8_HOME) and Rust's client through failovers and restores",
    after: 'src/store/epochs, pulls, offsets',
    needs: [...JAVA, 'git', 'cargo']
  }),
  interop('streams', '--streams', { checks: 'RocketMQ Streams', after: 'static topics' }),
  interop('paho', '--mqtt', {
    checks: "Eclipse Paho's suite for MQTT",
    after: 'src/mqtt, src/gateway',
    needs: ['python3', 'git']
  }),
  interop('hivemq', '--hivemq', { checks: "HiveMQ's MQTT client", after: 'src/mqtt, src/gateway' }),
  interop('jms', '--jms', { checks: 'Apache Qpid JMS', after: 'src/amqp, src/gateway' }),
  interop('access', '--access', {
    checks: 'JMS, MQTT, gRPC and remoting clients of two teams, with TLS and accounts',
    after: 'src/access'
  })
]

const DOCUMENTS: Suite[] = [
  {
    name: 'api',
    readsTypes: true,
    checks: 'every export is documented, and the API reference has no dead link',
    after: "the client's exports",
    command: 'scripts/docs/api.sh'
  },
  {
    name: 'site',
    checks: "the documentation site's links, layout and search",
    after: 'docs',
    command: `scripts/docs/site.sh >&2 && ${program('docs/site')}`,
    needs: ['chromium'],
    results: 'output'
  },
  {
    name: 'examples',
    readsTypes: true,
    checks: 'the examples in the documents',
    after: 'docs, the client',
    command: program('docs/examples'),
    needs: ['mosquitto_pub'],
    results: 'output'
  },
  {
    name: 'operating',
    checks: 'the command lines of the operating guides, on a cluster with TLS and accounts',
    after: 'docs/operating, src/admin',
    command: program('operating/main'),
    needs: ['root', 'weed'],
    results: 'output'
  },
  {
    name: 'postgres',
    checks: 'the recipes in examples/postgres, killed at their critical steps',
    after: 'those, src/client/mq/transacting.ts',
    command: program('postgres/main'),
    needs: ['postgres'],
    results: 'output'
  }
]

const RELEASE: Suite[] = [
  {
    name: 'fresh-clone',
    readsTypes: true,
    checks: 'a fresh clone starts with only the runtime dependencies',
    after: 'scripts/build.sh, dependencies',
    command: program('release/freshClone'),
    results: 'output'
  },
  {
    name: 'upgrade',
    checks: 'a group of the last release, upgraded under load',
    after: 'wire and disk formats',
    command: program('release/upgrade'),
    needs: ['git', ...JAVA],
    results: 'output'
  },
  {
    name: 'packages',
    readsTypes: true,
    checks: 'the npm packages with other tools: compilers, runtimes, bundlers or runners',
    after: "the packages' contents",
    command: program('release/packages'),
    results: 'output'
  },
  {
    name: 'alerts',
    checks: 'each alert fires and resolves on a real cluster',
    after: 'deploy/prometheus, metrics, conditions',
    command: `unshare -mn ${program('alerts/main')}`,
    needs: ['root', 'prometheus', 'rclone']
  },
  {
    name: 'chart',
    checks: 'what the chart renders; rewrites its schema and the plain manifests',
    after: 'the chart, deploy/prometheus',
    command: 'scripts/release/check-chart.sh',
    needs: ['helm']
  },
  {
    name: 'kubernetes',
    readsTypes: true,
    checks: "the chart's examples on a real control plane, changed under load",
    after: 'the chart, membership changes',
    command: program('kubernetes/main'),
    needs: ['root', 'etcd', 'kube-apiserver', 'kubectl', 'helm', 'weed']
  },
  {
    name: 'image',
    readsTypes: true,
    checks: 'the image and compose.yml, without Docker',
    after: 'Dockerfile, compose.yml, scripts/release/archive.sh',
    command: 'scripts/release/try-image.sh',
    needs: ['root', 'buildah']
  },
  {
    name: 'speed',
    checks:
      "calls, requests and log writes for a message; throughput, relative to this machine's capacity",
    after: 'a hot path',
    command: 'node build/bench/counts/main.js && node build/bench/run.js --guard'
  }
]

/** Returns the suites by their section of the list. */
export function suitesBySection(): Record<string, Suite[]> {
  return {
    'Test files': tiers(),
    'Simulations and models': SIMULATIONS,
    'Faults in real processes': FAULTS,
    'RocketMQ and other clients': COMPATIBILITY,
    Documents: DOCUMENTS,
    'Release and deployment': RELEASE
  }
}
