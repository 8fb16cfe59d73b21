/** Tells the operator what to do after `mqadmin init`. */
import { groupBy } from '../../platform/index.ts'
import { TRUSTED } from './certificates.ts'
import type { InitResult } from './initCluster.ts'
import {
  addressesOf,
  addressOf,
  type Machine,
  nameServersOf,
  portOf,
  sameMember
} from './layout.ts'
import { hasUsers } from './secrets.ts'

const GATEWAY_LINES = {
  proxy: ['proxy (gRPC)', 'grpcServerPort'],
  mqtt: ['MQTT', 'mqttTlsPort'],
  amqp: ['AMQP', 'amqpPort']
} as const

/** Returns the lines to print. `shown` is the path of the directory. */
export function adviceFor(result: InitResult, shown: string): string[] {
  const { layout, machines, written, recovering } = result
  const changed = machines.filter(
    ({ folder, group }) =>
      recovering.includes(group) || written.some(it => it.startsWith(`${folder}/`))
  )
  if (changed.length === 0)
    return [`The folders of ${Object.keys(layout.groups).join(', ')} in ${shown} are up to date.`]
  const steps =
    recovering.length > 0 ? recoverySteps(result, shown) : installSteps(result, changed, shown)
  const small = Object.entries(layout.groups).filter(
    ([, members]) => Object.keys(members).length < 3
  )
  return [
    ...steps,
    'Finally run: mqadmin check',
    ...small.map(([group]) => `${group} does not survive the loss of a machine: that takes three.`),
    '',
    ...accessLines(result, shown)
  ]
}

/** Returns the lines to print after `--rotate`. */
export function rotationAdvice(result: InitResult, shown: string): string[] {
  const { layout, machines } = result
  const passwords = hasUsers(layout)
    ? `The old passwords expire at ${layout.previous!.validUntil}, and machines that are not installed by then stop serving.\nTo end them earlier, run after the installations: mqadmin init -d ${shown} --revokeOld`
    : 'No password has changed, because this cluster has no users: docs/operating/secrets.md'
  return [
    ...installSteps(result, machines, shown),
    passwords,
    `Finally take a backup, and keep a new copy of ${shown}.`
  ]
}

/** Returns a title and a line for each folder; nothing if there is no machine. */
function folderLines(title: string, machines: readonly Machine[], shown: string): string[] {
  const describe = ({ group, id, services }: Machine): string =>
    `${group} ${id}: ${services.join(', ')}`
  const rows = [...groupBy(machines, ({ folder }) => folder)].map(
    ([folder, members]) => `  ${shown}/${folder}  ${members.map(describe).join('; ')}`
  )
  return rows.length === 0 ? [] : [title, ...rows]
}

function commandLines(title: string, commands: readonly string[]): string[] {
  return commands.length === 0 ? [] : [title, ...commands.map(words => `  mqadmin ${words}`)]
}

function installSteps(result: InitResult, changed: readonly Machine[], shown: string): string[] {
  const { layout, before, machines } = result
  const isNew = ({ folder }: Machine): boolean => !before.some(each => each.folder === folder)
  const isNewGroup = (name: string): boolean => !before.some(({ group }) => group === name)
  const newGroups = Object.keys(layout.groups).filter(isNewGroup)
  const oldBrokers = layout.adoption?.brokers ?? {}
  const adopted = newGroups.filter(name => name in oldBrokers)
  const added = before.length === 0 ? [] : newGroups.filter(name => !adopted.includes(name))
  const migration = adopted.flatMap(name => {
    const member = addressOf(machines.find(({ group }) => group === name)!, 'broker')
    return ['copy', 'verify', 'cutover'].map(step => `migrate ${step} -b ${member}`)
  })
  const [first, again] = layout.inPlace
    ? [
        'Start the servers of each folder, with the variables of its conf/environment:',
        'Restart the servers of these folders, each when mqadmin raftMayStop says yes:'
      ]
    : [
        'Copy each folder to its machine, and run there: sudo scripts/install.sh FOLDER',
        'Install these again, one at a time, and stop at the first failure:'
      ]
  return [
    ...commandLines(
      'First run:',
      adopted.map(name => `migrate check -b ${oldBrokers[name]![0]}`)
    ),
    ...folderLines(first, changed.filter(isNew), shown),
    ...commandLines('Then run:', memberSteps(result)),
    ...folderLines(
      again,
      changed.filter(machine => !isNew(machine)),
      shown
    ),
    ...commandLines('Then run:', [...migration, ...added.map(name => `spreadTopics -b ${name}`)]),
    ...commandLines(
      'When you no longer want to roll back, stop RocketMQ, and run:',
      adopted.map(name => `init -d ${shown} -g ${name} --migrated`)
    )
  ]
}

function recoverySteps({ layout, machines, recovering }: InitResult, shown: string): string[] {
  const lost = machines.filter(({ group }) => recovering.includes(group))
  const others = machines.filter(({ folder }) => !lost.some(each => each.folder === folder))
  const how = layout.inPlace
    ? 'Run mqadmin restore -d BACKUPS -c conf/broker.conf -y in the first folder, and start the servers of each:'
    : 'Copy each folder to its machine, and run there, in this order: sudo scripts/install.sh --restore BACKUPS FOLDER'
  return [
    `These folders restore ${recovering.join(', ')} from a backup. The former machines must stay switched off.`,
    ...folderLines(how, lost, shown),
    ...folderLines(
      'Install these again. If they are lost too, first run init with -g and -m:',
      others,
      shown
    )
  ]
}

/** Returns the commands that give the running groups their new members. */
function memberSteps({ layout, machines, before }: InitResult): string[] {
  const stays = (machine: Machine): boolean =>
    sameMember(before, machine)?.address === machine.address
  const member = ({ group, id }: Machine): string =>
    `-b ${addressOf(machines.find(each => each.group === group && stays(each))!, 'broker')} -i ${id}`
  const steps = machines.flatMap(machine => {
    if (stays(machine) || !before.some(({ group }) => group === machine.group)) return []
    if (sameMember(before, machine) !== undefined)
      return `raftUpdateMember ${member(machine)} -a ${addressOf(machine, 'member')}`
    return layout.recovered?.includes(machine.group) ? [] : `raftAddMember ${member(machine)}`
  })
  const removed = before.filter(
    machine => sameMember(machines, machine) === undefined && machine.group in layout.groups
  )
  return [...steps, ...removed.map(machine => `raftRemoveMember ${member(machine)}`)]
}

function accessLines({ layout, machines }: InitResult, shown: string): string[] {
  const first = machines.find(({ services }) => services.includes('console'))!
  const port = portOf(first, 'console')
  const cluster = `-c ${layout.clusterName}`
  // With TLS, the gRPC clients for Python and Node.js fail with a list of endpoints.
  const gateways = layout.gateways.map(name => {
    const [title, portName] = GATEWAY_LINES[name]
    return `  ${title.padEnd(15)}${addressesOf(layout, name, portName).join(' or ')}`
  })
  const security = [
    `  TLS, trusting  ${shown}/${TRUSTED}`,
    `  an account     mqadmin createUser ${cluster} -u shop --passwordFile shop-password.txt`,
    `                 mqadmin createAcl ${cluster} -s User:shop -r 'Topic:Orders,Group:shop-*' -a Pub,Sub -d Allow`
  ]
  const adopted = `  TLS and accounts as with RocketMQ${layout.adoption?.account ? '' : ', which admits everybody'}`
  return [
    'An application needs:',
    `  name servers   ${nameServersOf(layout)}`,
    ...gateways,
    ...(layout.adoption === undefined ? security : [adopted]),
    '',
    `Console: ssh -L ${port}:127.0.0.1:${port} ${first.host.replace(/[[\]]/g, '')}, then http://127.0.0.1:${port} as admin`,
    `Passwords: ${shown}/cluster.json. Prometheus: ${shown}/prometheus.yml`,
    `Keep ${shown} secret, and off the machines: it has the keys of the authorities.`
  ]
}
