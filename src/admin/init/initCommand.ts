import { basename, join, relative, resolve } from 'node:path'
import { command } from '../cli/command.ts'
import { currentCluster, saveContext } from '../cli/contexts.ts'
import { CommandError, UsageError } from '../cli/errors.ts'
import { commaList, flag, required, value } from '../cli/options.ts'
import { type InitResult, initCluster, TRUSTED } from './initCluster.ts'
import { addressesOf, addressOf, type Layout, type Machine, portOf } from './layout.ts'
import { checkWritable } from './quoting.ts'

const nameServersOf = (layout: Layout): string => addressesOf(layout, 'namesrv', 'nameServer')

export const init = command({
  name: 'init',
  description:
    'Write the files of a secured cluster, a folder for each machine; run it again to add a group or replace a machine (docs/operating/production.md)',
  example: '-d ./prod -m 10.0.0.11,10.0.0.12,10.0.0.13',
  options: {
    directory: required('d', 'output directory, and the name of the context; keep it secret'),
    machines: value(
      'm',
      'all machines of the group: names or addresses, separated by commas; host:port moves all ports of a machine by the distance from 10911',
      commaList
    ),
    brokerName: value('g', 'the broker group to add or change (default: the first, broker-a)'),
    remove: flag('', 'forget the group of -g, after removeBrokerGroup'),
    clusterName: value('c', 'name of the cluster (default DefaultCluster)'),
    with: value('', 'also run these on the first two machines: proxy,mqtt,amqp', commaList),
    aliases: value(
      '',
      "further names and addresses for the servers' certificates, such as a load balancer's",
      commaList
    ),
    certFile: value('', 'your own certificate for all servers, with its intermediates (PEM)'),
    keyFile: value('', 'its private key'),
    caFile: value('', 'the authority that clients trust for it'),
    renew: flag('', 'issue all certificates again; the authorities stay'),
    inPlace: flag('', 'run the servers in their folders, without the install script')
  },
  async *run(context, options) {
    const { io } = context
    const { directory, certFile: cert, keyFile: key, caFile: ca } = options
    const company = cert !== null && key !== null && ca !== null ? { cert, key, ca } : null
    if (company === null && (cert ?? key ?? ca) !== null)
      throw new UsageError('specify --certFile, --keyFile and --caFile together')
    const name = basename(resolve(directory))
      .replace(/[^\w.-]/g, '-')
      .slice(0, 64)
    const known = await currentCluster(io, name).catch(() => null)
    let isOwnContext = true
    const { brokerName: group, with: gateways, renew: renews, remove: removes } = options
    const request = { ...options, group, gateways, company, renews, removes }
    const result = await initCluster(context.platform, request, async (layout, before) => {
      checkWritable(layout, resolve(directory))
      // It may have the only copy of a running cluster's password.
      if (known !== null && before === null)
        throw new CommandError(
          `the context ${name} exists: choose another directory, or remove it with mqadmin context ${name} -d`
        )
      isOwnContext = known === null || known.nameServers === nameServersOf(before!)
    })
    const { layout, machines, written, warnings } = result
    const nameServers = nameServersOf(layout)
    const tls = { trustCertPath: join(result.directory, TRUSTED) }
    const account = { accessKey: 'admin', secretKey: layout.passwords.admin }
    if (!isOwnContext) context.warn(`The context ${name} is unchanged: it has other name servers.`)
    else await saveContext(io, name, { ...(known ?? { ...account, tls }), nameServers })
    if ((io.env['NAMESRV_ADDR'] ?? '') !== '')
      context.warn(`NAMESRV_ADDR hides the context ${name}: unset it`)
    for (const warning of warnings) context.warn(warning)
    const advice = adviceFor(result, relative('', result.directory) || '.')
    if (isOwnContext) advice.push(`Commands without -n now use the context ${name}.`)
    for (const line of advice) context.note('%s%n', line)
    yield { directory: result.directory, context: name, nameServers, machines, written }
  },
  text: () => ''
})

/** Returns the lines that tell the operator what to do next. */
function adviceFor(result: InitResult, shown: string): string[] {
  const { layout, machines, before, written } = result
  const changed = machines.filter(({ folder }) => written.some(it => it.startsWith(`${folder}/`)))
  if (changed.length === 0)
    return [`The folders of ${Object.keys(layout.groups).join(', ')} in ${shown} are up to date.`]
  const isNew = ({ address }: Machine): boolean => !before.some(it => it.address === address)
  const [added, updated] = [changed.filter(isNew), changed.filter(machine => !isNew(machine))]
  const rows = (title: string, some: readonly Machine[]): string[] =>
    some.length === 0
      ? []
      : [
          title,
          ...some.map(
            it => `  ${shown}/${it.folder}  ${it.group} ${it.id}: ${it.services.join(', ')}`
          )
        ]
  const how = layout.inPlace
    ? 'Start the servers of each folder, with the variables of its conf/environment:'
    : 'Copy each folder to its machine, and run there: sudo ledgermq-*/scripts/install.sh FOLDER'
  const steps = memberSteps(result)
  const lines = [
    ...rows(how, added),
    ...(steps.length === 0 ? [] : ['Then run:', ...steps.map(step => `  mqadmin ${step}`)]),
    ...rows(
      `Install these again, each when mqadmin raftStatus -c ${layout.clusterName} shows all members up:`,
      updated
    ),
    'Finally run: mqadmin check'
  ]
  for (const [group, members] of Object.entries(layout.groups))
    if (Object.keys(members).length < 3)
      lines.push(`${group} does not survive the loss of a machine: that takes three.`)
  const gateways = {
    proxy: `  proxy (gRPC)   ${addressesOf(layout, 'proxy', 'grpcServerPort')}`,
    mqtt: `  MQTT           ${addressesOf(layout, 'mqtt', 'mqttTlsPort')}`,
    amqp: `  AMQP           ${addressesOf(layout, 'amqp', 'amqpPort')}`
  }
  const [first] = machines as [Machine]
  const port = portOf(first, 'console')
  const cluster = `-c ${layout.clusterName}`
  return [
    ...lines,
    '',
    'An application needs:',
    `  name servers   ${nameServersOf(layout)}`,
    ...layout.gateways.map(name => gateways[name]),
    `  TLS, trusting  ${shown}/${TRUSTED}`,
    `  an account     mqadmin createUser ${cluster} -u shop --passwordFile shop-password.txt`,
    `                 mqadmin createAcl ${cluster} -s User:shop -r 'Topic:Orders,Group:shop-*' -a Pub,Sub -d Allow`,
    '',
    `Console: ssh -L ${port}:127.0.0.1:${port} ${first.host.replace(/[[\]]/g, '')}, then http://127.0.0.1:${port} as admin`,
    `Passwords: ${shown}/cluster.json. Prometheus: ${shown}/prometheus.yml`,
    `Keep ${shown} secret, and off the machines: it has the keys of the authorities.`
  ]
}

/** Returns the commands that give the running groups their new members. */
function memberSteps({ layout, machines, before }: InitResult): string[] {
  const find = (among: readonly Machine[], { group, id }: Machine): Machine | undefined =>
    among.find(each => each.group === group && each.id === id)
  const stays = (machine: Machine): boolean => find(before, machine)?.address === machine.address
  const member = ({ group, id }: Machine): string =>
    `-b ${addressOf(machines.find(each => each.group === group && stays(each))!, 'broker')} -i ${id}`
  const steps = machines.flatMap(machine => {
    if (before.length === 0 || stays(machine)) return []
    if (!before.some(({ group }) => group === machine.group))
      return `spreadTopics -b ${machine.group}`
    return find(before, machine) === undefined
      ? `raftAddMember ${member(machine)}`
      : `raftUpdateMember ${member(machine)} -a ${addressOf(machine, 'member')}`
  })
  const removed = before.filter(
    machine => find(machines, machine) === undefined && machine.group in layout.groups
  )
  return [...new Set(steps), ...removed.map(machine => `raftRemoveMember ${member(machine)}`)]
}
