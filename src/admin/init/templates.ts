/**
 * The text files of `mqadmin init`. A file has the same number of lines for every layout of one
 * cluster, so that a later run can tell which lines have changed.
 */

import {
  accountOf,
  addressesOf,
  addressOf,
  type Gateway,
  type Layout,
  type Machine,
  machinesOf,
  type PortName,
  portOf
} from './layout.ts'
import { environmentValue, isSameUnquoted, isUnquotedForm, propertyValue } from './quoting.ts'

export const DEFAULT_CLUSTER = 'DefaultCluster'
const KEYS = '# All keys: docs/reference/settings.md'

/** Returns a machine's text files by their path in its folder. `folder` is absolute. */
export function machineFiles(
  layout: Layout,
  machine: Machine,
  folder: string
): Map<string, string> {
  const { clusterName, passwords, inPlace } = layout
  const conf = inPlace ? `${propertyValue(folder)}/conf` : '/etc/ledgermq'
  const peers = machinesOf(layout)
    .filter(({ group }) => group === machine.group)
    .map(peer => `${peer.id}-${addressOf(peer, 'member')}`)
  const inner = JSON.stringify({ accessKey: 'inner', secretKey: passwords.inner })
  const admin = JSON.stringify({ username: 'admin', password: passwords.admin })
  const accounts = `initAuthenticationUser=${propertyValue(admin)}
innerClientAuthenticationCredentials=${propertyValue(inner)}`
  const ownAccount = (service: Gateway | 'console', prefix: string = ''): string => {
    const { accessKey, secretKey } = accountOf(layout, machine, service)
    return `${prefix}accessKey=${accessKey}\n${prefix}secretKey=${propertyValue(secretKey)}`
  }
  const gateway = (service: Gateway): string => `${KEYS}
# The gateway's own account. Its clients log in with theirs.
${ownAccount(service)}`
  const peerSecret = `# Gateways sign their messages to each other with it.
${optional('peerSecret', layout.peerSecret)}`
  // A default port is left as a comment.
  const port = (name: PortName, key: string = name): string =>
    `${machine.portOffset === 0 ? '#' : ''}${key}=${portOf(machine, name)}`
  const home = `
# The install script's services set these two.
HOME=${environmentValue(folder)}
ROCKETMQ_HOME=${environmentValue(folder)}`
  // A shell would end the assignment at a semicolon. Our programs accept commas too.
  const nameServers = addressesOf(layout, 'namesrv', 'nameServer').replaceAll(';', ',')

  const common = {
    'conf/environment': `# Applies to all LedgerMQ services of this machine.
NAMESRV_ADDR=${environmentValue(nameServers)}${inPlace ? home : ''}`,
    'conf/tls.conf': `# With this file, all servers of this machine require TLS: docs/reference/configuration.md#tls
tls.server.keyPath=${conf}/server.key
tls.server.certPath=${conf}/server.pem
tls.client.trustCertPath=${conf}/clients-ca.pem`,
    'conf/secrets.key': layout.secretsKey
  }
  const byService = {
    broker: {
      'conf/broker.conf': `${KEYS}
${clusterName === DEFAULT_CLUSTER ? '#' : ''}brokerClusterName=${clusterName}
brokerName=${machine.group}
${port('broker', 'listenPort')}
# Tools that read this file, such as mqadmin restore, may have another home directory.
storePathRootDir=${inPlace ? propertyValue(folder) : '/var/lib/ledgermq'}/store

# The Raft group. Clients connect to the same hosts, unless you set brokerIP1.
enableDLegerCommitLog=true
dLegerGroup=${machine.group}
dLegerPeers=${peers.join(';')}
dLegerSelfId=${machine.id}

# Members authenticate each other with certificates.
raftTlsKeyPath=${conf}/member.key
raftTlsCertPath=${conf}/member.pem
raftTlsCaPath=${conf}/ca.pem

# Clients need an account. "admin" is the operator's, and "inner" that of the servers.
authenticationEnabled=true
authorizationEnabled=true
${accounts}
# Encrypts the passwords in the store and in backups.
secretsKeyPath=${conf}/secrets.key

metricsExporterType=PROM
${port('metricsPromExporterPort')}

# The accounts of proxies, gateways and the console.
${optional('serverCredentials', JSON.stringify(layout.serverPasswords))}`
    },
    namesrv: {
      'conf/namesrv.conf': `${KEYS}
${port('nameServer', 'listenPort')}
# Only these accounts may change routes.
${accounts}`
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
          innerClientAuthenticationCredentials: JSON.stringify(accountOf(layout, machine, 'proxy'))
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
  const files = [common, ...machine.services.map(service => byService[service])]
  return new Map(files.flatMap(Object.entries).map(([path, text]) => [path, `${text}\n`]))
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
    if (lines.includes(line)) continue
    const former = old[index] ?? line
    const isUnchanged = line === old[index]
    // An unchanged line is rewritten too if 0.6.0 wrote it, because a shell would misread it.
    const at = lines.findIndex(each =>
      isUnchanged ? isUnquotedForm(each, line) : isSameUnquoted(each, former)
    )
    if (at >= 0) lines[at] = line
    else if (isUnchanged) continue
    // A file of an earlier version lacks the comment that stands for an optional setting.
    else if (/^#\w+=$/.test(former) && !lines.some(each => each.startsWith(former.slice(1))))
      lines.splice(lines.at(-1) === '' ? -1 : lines.length, 0, line)
    else missed.push(line)
  }
  return { text: lines.join(newline), missed }
}
