/**
 * The text files of `mqadmin init`. A file has the same number of lines for every layout of one
 * cluster, so that a later run can tell which lines have changed.
 */

import {
  type Adoption,
  accountOf,
  addressOf,
  type Gateway,
  innerAccountOf,
  keysOf,
  type Layout,
  type Machine,
  machinesOf,
  nameServersOf,
  type PortName,
  portOf,
  preferredLeaders
} from './layout.ts'
import { environmentValue, isSameUnquoted, isUnquotedForm, propertyValue } from './quoting.ts'

export const DEFAULT_CLUSTER = 'DefaultCluster'
export const KEY_FILE = 'conf/secrets.key'
const KEYS = '# All keys: docs/reference/settings.md'
const REQUIRES_TLS =
  '# With this file, all servers of this machine require TLS: docs/reference/configuration.md#tls'
const OPEN_ROUTES =
  '# As in RocketMQ, any broker may register: docs/operating/security.md#name-servers'

/**
 * Returns a member's text files by their path in its folder. `folder` is absolute. A guest has only
 * the file of its broker.
 */
export function machineFiles(
  layout: Layout,
  machine: Machine,
  folder: string
): Map<string, string> {
  const { passwords, inPlace, adoption } = layout
  const conf = inPlace ? `${propertyValue(folder)}/conf` : '/etc/ledgermq'
  const data = inPlace ? propertyValue(folder) : '/var/lib/ledgermq'
  const broker = { [`conf/${machine.prefix}broker.conf`]: brokerFile(layout, machine, conf, data) }
  if (machine.prefix !== '') return withLineEnds([broker])
  const proxyAccount = accountOf(layout, machine, 'proxy')
  const ownAccount = (service: Gateway | 'console', prefix: string = ''): string => {
    const account = accountOf(layout, machine, service)
    return `${optional(`${prefix}accessKey`, account?.accessKey)}
${optional(`${prefix}secretKey`, account?.secretKey)}`
  }
  const gateway = (service: Gateway): string => `${KEYS}
# The gateway's own account. Its clients log in with theirs.
${ownAccount(service)}`
  const peerSecret = `# Gateways sign their messages to each other with it.
${optional('peerSecret', layout.peerSecret)}
${optional('previousSecretKey', layout.previous?.peerSecret)}`
  const port = (name: PortName, key: string = name): string => portLine(machine, name, key)
  const home = `
# The install script's services set these two.
HOME=${environmentValue(folder)}
ROCKETMQ_HOME=${environmentValue(folder)}`
  // A shell would end the assignment at a semicolon. Our programs accept commas too.
  const nameServers = nameServersOf(layout).replaceAll(';', ',')

  const common = {
    'conf/environment': `# Applies to all LedgerMQ services of this machine.
NAMESRV_ADDR=${environmentValue(nameServers)}${inPlace ? home : ''}`,
    'conf/tls.conf': `${adoption === undefined ? REQUIRES_TLS : adoptedTls(adoption)}
tls.server.keyPath=${conf}/server.key
tls.server.certPath=${conf}/server.pem
tls.client.trustCertPath=${conf}/clients-ca.pem`,
    [KEY_FILE]: keysOf(layout).join('\n'),
    ...(adoption?.plainAcl
      ? { 'conf/plain_acl.yml': adoption.plainAcl.replaceAll('\r\n', '\n').trimEnd() }
      : {})
  }
  const byService = {
    broker,
    namesrv: {
      'conf/namesrv.conf': `${KEYS}
${port('nameServer', 'listenPort')}
${adoption === undefined ? `# Only these accounts may change routes.\n${accountLines(layout)}` : OPEN_ROUTES}`
    },
    console: {
      'conf/console.properties': `# All keys: docs/operating/console.md
# The console has no TLS, so it listens on 127.0.0.1. Use an SSH tunnel or a reverse proxy.
${port('console', 'server.port')}
rocketmq.config.loginRequired=true
# The console's own account at the brokers.
${ownAccount('console', 'rocketmq.config.')}`,
      'rocketmq-console/data/users.properties': `# Logins of the console: name=password, with ",1" for an administrator.
admin=${propertyValue(passwords.console)},1`
    },
    proxy: {
      'conf/rmq-proxy.json': JSON.stringify(
        {
          grpcServerPort: portOf(machine, 'grpcServerPort'),
          remotingListenPort: portOf(machine, 'remotingListenPort'),
          innerClientAuthenticationCredentials: proxyAccount
            ? JSON.stringify(proxyAccount)
            : undefined
        },
        null,
        2
      )
    },
    mqtt: {
      'conf/mqtt.conf': `${gateway('mqtt')}
${port('mqttPort')}
${port('mqttTlsPort')}
${port('mqttWebSocketPort')}
${peerSecret}`
    },
    amqp: { 'conf/amqp.conf': `${gateway('amqp')}\n${port('amqpPort')}\n${peerSecret}` }
  }
  return withLineEnds([common, ...machine.services.map(service => byService[service])])
}

function withLineEnds(files: readonly Readonly<Record<string, string>>[]): Map<string, string> {
  return new Map(files.flatMap(Object.entries).map(([path, text]) => [path, `${text}\n`]))
}

/** `conf` and `data` are the machine's directories, escaped for a properties file. */
function brokerFile(layout: Layout, machine: Machine, conf: string, data: string): string {
  const { clusterName, adoption, recovered } = layout
  const { group, prefix } = machine
  const machines = machinesOf(layout)
  const peers = machines
    .filter(peer => peer.group === group)
    .map(peer => `${peer.id}-${addressOf(peer, 'member')}`)
  const access = `# Clients need an account. "admin" is the operator's, and "inner" that of the servers.
authenticationEnabled=true
authorizationEnabled=true
${accountLines(layout)}`
  return `${KEYS}
${clusterName === DEFAULT_CLUSTER ? '#' : ''}brokerClusterName=${clusterName}
brokerName=${group}
${portLine(machine, 'broker', 'listenPort')}
# Tools that read this file, such as mqadmin restore, may have another home directory.
storePathRootDir=${data}/${prefix}store

# The Raft group. Clients connect to the same hosts, unless you set brokerIP1.
enableDLegerCommitLog=true
dLegerGroup=${group}
dLegerPeers=${peers.join(';')}
dLegerSelfId=${machine.id}

# Members authenticate each other with certificates.
raftTlsKeyPath=${conf}/${prefix}member.key
raftTlsCertPath=${conf}/${prefix}member.pem
raftTlsCaPath=${conf}/${prefix}ca.pem

${adoption === undefined ? access : adoptedLines(layout, adoption, group)}
# Encrypts the passwords in the store and in backups.
secretsKeyPath=${conf}/secrets.key

metricsExporterType=PROM
${portLine(machine, 'metricsPromExporterPort')}

# The accounts of proxies, gateways and the console.
${optional('serverCredentials', JSON.stringify(layout.serverPasswords))}

# Spreads the leaders of groups that share machines.
${optional('preferredLeaderId', preferredLeaders(machines).get(group)?.id)}
# After a restore from a backup, the other members join the first one by themselves.
${optional('raftJoin', recovered?.includes(group) ? 'true' : undefined)}`
}

function accountLines(layout: Layout): string {
  const admin = JSON.stringify({ username: 'admin', password: layout.passwords.admin })
  return `initAuthenticationUser=${propertyValue(admin)}\n${innerLine(layout)}`
}

function innerLine(layout: Layout): string {
  const inner = innerAccountOf(layout)
  const { inner: previous, validUntil } = layout.previous ?? {}
  const value = { ...inner, previous, previousValidUntil: previous && validUntil }
  return optional('innerClientAuthenticationCredentials', inner ? JSON.stringify(value) : undefined)
}

function adoptedLines(layout: Layout, { settings, brokers }: Adoption, group: string): string {
  const inherited = Object.entries(settings[group] ?? Object.values(settings)[0]!)
  return [
    '# The settings of RocketMQ, which include its access control.',
    ...inherited.map(([key, value]) => `${key}=${propertyValue(value)}`),
    innerLine(layout),
    '# The brokers that this group replaces: docs/start/migration.md',
    optional('rocketmqMaster', brokers[group]?.join(';'))
  ].join('\n')
}

function adoptedTls({ tls }: Adoption): string {
  return `# The servers admit the same clients as RocketMQ did: docs/start/migration.md#tls
tls.server.mode=${tls === 'none' ? 'permissive' : tls}
tls.enable=${tls !== 'none'}`
}

/** A default port is left as a comment. */
function portLine(machine: Machine, name: PortName, key: string = name): string {
  return `${machine.portOffset === 0 ? '#' : ''}${key}=${portOf(machine, name)}`
}

/** Returns the line of a setting, which is a comment while the setting has no value. */
function optional(key: string, value: string | undefined): string {
  return value === undefined ? `#${key}=` : `${key}=${propertyValue(value)}`
}

/** Returns prometheus.yml. */
export function prometheusFile(layout: Layout): string {
  const targets = machinesOf(layout).map(each => `'${addressOf(each, 'metricsPromExporterPort')}'`)
  return `# Copy deploy/prometheus/ledgermq.rules.yml next to this file.
rule_files: [ledgermq.rules.yml]
scrape_configs:
  - job_name: ledgermq
    static_configs:
      - targets: [${targets.join(', ')}]
`
}

/**
 * Applies the difference between two versions of a generated file to its `current` text. `missed`
 * has the new lines whose old ones were edited; these stay as they are.
 */
export function updatedText(
  current: string,
  before: string,
  after: string
): { text: string; missed: string[] } {
  const newline = current.includes('\r\n') ? '\r\n' : '\n'
  const lines = current.split(/\r?\n/)
  const old = before.split('\n')
  const missed: string[] = []
  for (const [index, line] of after.split('\n').entries()) {
    // A key that the operator has added to a JSON file gives the line before it a comma.
    if (lines.includes(line) || lines.includes(`${line},`)) continue
    const former = old[index] ?? line
    const isUnchanged = line === old[index]
    // An unchanged line is rewritten too if 0.6.0 wrote it, because a shell would misread it.
    const at = lines.findIndex(each =>
      isUnchanged ? isUnquotedForm(each, line) : isSameUnquoted(each, former)
    )
    if (at >= 0) lines[at] = line
    else if (isUnchanged) continue
    else if (lines.includes(`${former},`)) lines[lines.indexOf(`${former},`)] = `${line},`
    // A file of an earlier version lacks the comment that stands for an optional setting.
    else if (/^#\w+=$/.test(former) && !lines.some(each => each.startsWith(former.slice(1))))
      lines.splice(lines.at(-1) === '' ? -1 : lines.length, 0, line)
    else missed.push(line)
  }
  return { text: lines.join(newline), missed }
}
