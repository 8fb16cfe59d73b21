import { amqpKeys } from '../../src/amqp/settings.ts'
import { authKeys } from '../../src/broker/config/authKeys.ts'
import { configKeys } from '../../src/broker/config/index.ts'
import { ownKeys } from '../../src/broker/config/ownKeys.ts'
import { popKeys } from '../../src/broker/config/popKeys.ts'
import { tieredKeys } from '../../src/broker/config/tieredKeys.ts'
import { mqttKeys } from '../../src/mqtt/settings.ts'
import { namesrvKeys } from '../../src/namesrv/config.ts'
import type { KeySpec, Keys } from '../../src/protocol/index.ts'
import { proxyKeys } from '../../src/proxy/settings.ts'
import { code, page, text } from './markdown.ts'

const ROCKETMQ_TIERED_KEY =
  /^(objectStore(Endpoint|Bucket|AccessKey|SecretKey)|tieredStoreFileReservedTime)$/

type Entry = readonly [name: string, spec: KeySpec]

const named =
  (pattern: RegExp) =>
  (name: string): boolean =>
    pattern.test(name)

/** Sections of the broker's settings. A key is in the first one that matches, else in "Messages". */
const SECTIONS: Readonly<Record<string, (name: string) => boolean>> = {
  'Tiered storage': name => name in tieredKeys,
  'Access control': name => name in authKeys || name.startsWith('acl'),
  Metrics: named(/^metrics|Stats$/),
  'Names and addresses': named(
    /^broker(?:IP|Name|Cluster|Config)|^namesrv|^register|^listen|^bind|^http|^leaderAddress|Home$|^config|^reported|^certificate/
  ),
  'Replication and failover': named(
    /dLeger|^raft|^preferred|^broker(?:Role|Id)|^ha[A-Z]|slaveTimeout|inSync|Acting|^forward|^shutdown|^site|^snapshot|^follow|^rocketmqMaster/i
  ),
  Transactions: named(/transaction/i),
  'Delayed messages': named(/^timer|Delay|recall|^cancel/i),
  'Storage and retention': named(
    /^storePath|^flush|Maped|^mapped|^file|^deleteWhen|^disk|^clean|^tail|^scrub|^loss|^backup/
  ),
  'Resource limits': named(
    /^max(?:Topics|Groups|\w+PerGroup|Compacted|Repeating|Lite|Lmq)|nonymous|^protect|Quota|PollingSize|Capacity$|MaxIdle/
  ),
  POP: name => name in popKeys,
  Consumers: named(
    /pull|polling|consumer|offset|transfer|filter|Read|Query|Memory|^channel|Group$|NumBatch/i
  )
}
const ORDER = [
  'Names and addresses',
  'Replication and failover',
  'Storage and retention',
  'Tiered storage',
  'Messages',
  'Delayed messages',
  'Transactions',
  'Consumers',
  'POP',
  'Resource limits',
  'Access control',
  'Metrics'
]
const APPLIES: Readonly<Record<string, string>> = {
  now: 'dynamic',
  start: 'restart',
  first: 'first start'
}
const INT_MAX = 2_147_483_647
const MIB = 1024 * 1024

const entriesOf = (keys: Keys, ...effects: KeySpec['effect'][]): Entry[] =>
  Object.entries(keys).filter(([, { effect }]) => effects.includes(effect))

function defaultOf(value: unknown): string {
  if (typeof value === 'number' && value >= MIB && value % MIB === 0)
    return `${code(value)} = ${value / MIB} MiB`
  return code(value)
}

function allowedValues({ values, min = 0, max = INT_MAX }: KeySpec): string {
  if (values !== undefined) return ` Values: ${values.map(code).join(', ')}.`
  if (max < INT_MAX || max === INT_MAX + 1) return ` Range: ${min} to ${max}.`
  return min > 0 ? ` Minimum: ${min}.` : ''
}

/** Formats a key as a list item: long names and descriptions do not fit a table on a narrow screen. */
function item(name: string, value: unknown, facts: string[], description: string): string {
  const shown = defaultOf(value)
  const all = [...(shown === '' ? [] : [`default ${shown}`]), ...facts]
  return `- **${code(name)}**${all.length === 0 ? '' : ` (${all.join('; ')})`}: ${description}`
}

function keyItems(entries: readonly Entry[]): string {
  const items = entries.map(([name, spec]) => {
    const isOwn = name in ownKeys || (name in tieredKeys && !ROCKETMQ_TIERED_KEY.test(name))
    const facts = [APPLIES[spec.effect]!, ...(isOwn ? ['LedgerMQ only'] : [])]
    return item(name, spec.default, facts, text(spec.doc) + allowedValues(spec))
  })
  return items.join('\n')
}

/** Lists keys that have the same description in one item. */
function keyList(entries: readonly Entry[]): string {
  const docs = new Set(entries.map(([, { doc }]) => doc))
  return Array.from(docs, doc => {
    const names = entries.flatMap(([name, spec]) => (spec.doc === doc ? code(name) : []))
    return `- ${names.join(', ')}: ${text(doc)}`
  }).join('\n')
}

/** Formats the keys of a server that reads all of them at its start. */
function startItems(keys: Keys): string {
  return Object.entries(keys)
    .map(([name, spec]) => item(name, spec.default, [], text(spec.doc) + allowedValues(spec)))
    .join('\n')
}

export function settingsPage(): string {
  const effective = entriesOf(configKeys, 'now', 'start', 'first')
  const sectionOf = (name: string): string =>
    Object.entries(SECTIONS).find(([, matches]) => matches(name))?.[0] ?? 'Messages'
  return page('Settings', 'the key tables of the servers', [
    `This page lists every configuration key. [Configuration](configuration.md) explains how to set them,
and covers TLS options and environment variables. To print a broker's current values:`,
    '```sh\nbin/mqadmin getBrokerConfig -n 127.0.0.1:9876 -c RaftCluster\n```',
    `A change to a *dynamic* key takes effect immediately, and to a *restart* key at the next start. A *first start*
key is read only when the store is empty. *LedgerMQ only* marks keys that RocketMQ's broker does not have.`,
    '## Broker',
    ...ORDER.flatMap(title => [
      `### ${title}`,
      keyItems(effective.filter(([name]) => sectionOf(name) === title))
    ]),
    '## Name server',
    '`bin/mqnamesrv -c FILE` reads these keys.',
    keyItems(entriesOf(namesrvKeys, 'now', 'start')),
    '## Proxy',
    '`bin/mqproxy` reads these keys from `conf/rmq-proxy.json` at startup.',
    startItems(proxyKeys),
    '## MQTT gateway',
    'The [MQTT gateway](../guides/mqtt.md) reads these keys from `conf/mqtt.conf` at startup.',
    startItems(mqttKeys),
    '## AMQP gateway',
    'The [AMQP gateway](../guides/jms.md) reads these keys from `conf/amqp.conf` at startup.',
    startItems(amqpKeys),
    '## Unsupported keys',
    'These RocketMQ keys enable features that LedgerMQ does not have. A broker logs a warning if one of them differs from its default.',
    keyList(entriesOf(configKeys, 'missing')),
    'A name server warns about these:',
    keyList(entriesOf(namesrvKeys, 'missing')),
    '## Ignored keys',
    'A broker accepts these RocketMQ keys, so that existing files and tools work. They have no effect.',
    keyList(entriesOf(configKeys, 'none'))
  ])
}
