import { basename, join, relative, resolve } from 'node:path'
import { reasonOf } from '../../platform/index.ts'
import type { Credentials } from '../../protocol/index.ts'
import { CommandContext, command } from '../cli/command.ts'
import {
  accountOf,
  currentCluster,
  type NamedCluster,
  platformFor,
  saveContext
} from '../cli/contexts.ts'
import { CommandError, UsageError } from '../cli/errors.ts'
import type { CommandIo } from '../cli/io.ts'
import { commaList, flag, integer, required, type Values, value } from '../cli/options.ts'
import { adviceFor, rotationAdvice } from './advice.ts'
import { TRUSTED } from './certificates.ts'
import { readDLedgerGroup } from './dledgerFiles.ts'
import { type InitResult, initCluster, layoutIn } from './initCluster.ts'
import { type Layout, nameServersOf } from './layout.ts'
import { checkWritable } from './quoting.ts'
import type { InitRequest } from './request.ts'
import { applyPasswords, nextStep } from './rotation.ts'

const OPTIONS = {
  directory: required('d', 'output directory, and the name of the context; keep it secret'),
  machines: value(
    'm',
    'all machines of the group: names or addresses, separated by commas; host:port moves all ports of a machine by the distance from 10911',
    commaList
  ),
  brokerName: value('g', 'the broker group to add or change (default: the first, broker-a)'),
  groups: value('', 'run this many groups on these machines, with their leaders spread', integer),
  recover: flag(
    '',
    'the group is lost: write folders for install.sh --restore, on the machines of -m'
  ),
  adopt: value(
    '',
    "replace a DLedger group: its brokers' configuration files, separated by commas",
    commaList
  ),
  requireTls: flag('', 'with --adopt and --certFile: RocketMQ rejects plaintext'),
  migrated: flag('', 'the group of -g has replaced RocketMQ for good, and forgets its brokers'),
  nameServers: value('', 'name servers on other machines, as for -n; "none" forgets them'),
  remove: flag('', 'forget the group of -g, after removeBrokerGroup'),
  clusterName: value('c', 'name of the cluster (default DefaultCluster)'),
  with: value(
    '',
    'also run these on the first two machines: proxy,mqtt,amqp; after --adopt, also namesrv',
    commaList
  ),
  aliases: value(
    '',
    "further names and addresses for the servers' certificates, such as a load balancer's",
    commaList
  ),
  certFile: value('', 'your own certificate for all servers, with its intermediates (PEM)'),
  keyFile: value('', 'its private key'),
  caFile: value('', 'the authority that clients trust for it'),
  renew: flag('', 'issue all certificates again; the authorities stay'),
  rotate: flag(
    '',
    "replace the servers' passwords, encryption key and certificates; the old passwords expire in 7 days"
  ),
  revokeOld: flag('', 'after --rotate and the installations: end the old passwords now'),
  inPlace: flag('', 'run the servers in their folders, without the install script')
}

export const init = command({
  name: 'init',
  description:
    'Write the files of a secured cluster, a folder for each machine; run it again to change or recover the cluster (docs/operating/production.md)',
  example: '-d ./prod -m 10.0.0.11,10.0.0.12,10.0.0.13',
  options: OPTIONS,
  async *run(context, options) {
    const { io, platform } = context
    const directory = resolve(options.directory)
    const request = await requestOf(context, options)
    const name = basename(directory)
      .replace(/[^\w.-]/g, '-')
      .slice(0, 64)
    const known = await currentCluster(io, name).catch(() => null)
    const old = await layoutIn(platform, directory)
    const isOwnContext = known === null || old === null || known.nameServers === nameServersOf(old)
    const write = (rotation?: InitRequest['rotation']) =>
      initCluster(platform, { ...request, rotation }, async layout => {
        checkWritable(layout, directory)
        // It may have the only copy of a running cluster's password.
        if (known !== null && old === null)
          throw new CommandError(
            `the context ${name} exists: choose another directory, or remove it with mqadmin context ${name} -d`
          )
      })
    const requested = options.revokeOld ? 'revoke' : 'begin'
    const changesSecrets = options.rotate || options.revokeOld
    if (changesSecrets && old === null)
      throw new CommandError(`${directory} has no cluster yet, whose secrets could change`)
    const result = changesSecrets
      ? await rotate(
          context,
          (isOwnContext ? known : null) ?? accessOf(old!, directory),
          old!,
          requested,
          write
        )
      : await write()
    const { layout, machines, written, warnings } = result
    const nameServers = nameServersOf(layout)
    if (!isOwnContext) context.warn(`The context ${name} is unchanged: it has other name servers.`)
    else await saveContext(io, name, { ...(known ?? accessOf(layout, directory)), nameServers })
    if ((io.env['NAMESRV_ADDR'] ?? '') !== '')
      context.warn(`NAMESRV_ADDR hides the context ${name}: unset it`)
    for (const warning of warnings) context.warn(warning)
    const shown = relative('', directory) || '.'
    const advice = options.rotate ? rotationAdvice(result, shown) : adviceFor(result, shown)
    if (isOwnContext) advice.push(`Commands without -n now use the context ${name}.`)
    for (const line of advice) context.note('%s%n', line)
    const listed = machines.map(({ prefix: _, ...machine }) => machine)
    yield { directory, context: name, nameServers, machines: listed, written }
  },
  text: () => ''
})

async function requestOf(
  { io, platform }: CommandContext,
  options: Values<typeof OPTIONS>
): Promise<InitRequest> {
  const { certFile: cert, keyFile: key, caFile: ca, adopt, rotate, revokeOld } = options
  const company = cert !== null && key !== null && ca !== null ? { cert, key, ca } : null
  if (company === null && (cert ?? key ?? ca) !== null)
    throw new UsageError('specify --certFile, --keyFile and --caFile together')
  if (options.requireTls && (adopt === null || company === null))
    throw new UsageError(
      '--requireTls needs --adopt, and the certificate of RocketMQ in --certFile'
    )
  const steps = [
    rotate,
    revokeOld,
    options.recover,
    options.migrated,
    options.remove,
    adopt !== null
  ]
  if (steps.filter(Boolean).length > 1)
    throw new UsageError(
      'specify only one of --rotate, --revokeOld, --recover, --adopt, --migrated and --remove'
    )
  return {
    ...options,
    group: options.brokerName,
    groupCount: options.groups,
    gateways: options.with,
    company,
    renews: options.renew,
    removes: options.remove,
    recovers: options.recover,
    adopted: adopt && (await readDLedgerGroup(platform.disk, adopt, accountInEnvironment(io))),
    requiresTls: options.requireTls,
    isMigrated: options.migrated,
    otherNameServers: options.nameServers === 'none' ? '' : options.nameServers
  }
}

/**
 * Writes the directory before it changes the brokers, so that no valid password is ever lost. It
 * reaches them through `cluster`, because the selected context may be another cluster's.
 */
async function rotate(
  { io, invocation }: CommandContext,
  cluster: NamedCluster,
  old: Layout,
  requested: 'begin' | 'revoke',
  write: (step: InitRequest['rotation']) => Promise<InitResult>
): Promise<InitResult> {
  const own = new CommandContext(
    { ...io, platform: await platformFor(io.platform, cluster) },
    { ...invocation, nameServers: cluster.nameServers, credentials: accountOf(cluster) ?? {} }
  )
  try {
    const result = await write(await nextStep(own, old, requested))
    await applyPasswords(own, result.layout).catch((error: unknown) => {
      const reason = `the folders are written, but not all brokers have the change: ${reasonOf(error)}`
      throw new CommandError(`${reason}. Run this command again before you install them`, {
        cause: error
      })
    })
    return result
  } finally {
    await own.close()
  }
}

/** Returns how the operator reaches the cluster. */
function accessOf(layout: Layout, directory: string): NamedCluster {
  const { adoption, passwords } = layout
  const tls = adoption?.tls === 'none' ? false : { trustCertPath: join(directory, TRUSTED) }
  const account = adoption ? adoption.account : { accessKey: 'admin', secretKey: passwords.admin }
  return { ...account, tls, nameServers: nameServersOf(layout) }
}

/** The account of a selected context belongs to another cluster than the one that is adopted. */
function accountInEnvironment({ env }: CommandIo): Credentials | null {
  const { LEDGERMQ_ACCESS_KEY: accessKey, LEDGERMQ_SECRET_KEY: secretKey } = env
  return accessKey && secretKey ? { accessKey, secretKey } : null
}
