/** `mqadmin migrate`: the steps of a live migration from RocketMQ (docs/start/migration.md). */
import { dirname, join, resolve } from 'node:path'
import {
  type Command,
  type CommandContext,
  CommandError,
  flag,
  MigratingGroup,
  required,
  runMigrationStep,
  UsageError,
  value
} from '../../admin/index.ts'
import type { NewMember } from '../../migration/index.ts'
import { type MigrationStep, parseHostText } from '../../protocol/index.ts'
import { checkText, rollbackText, statusText, verifyText } from './migrateText.ts'
import { loadMigration } from './storeAccess.ts'

const LISTEN_PORT = 10_911
/** The Raft port is 30 000 higher. */
const LISTEN_PORT_MAX = 35_535
const STORE_DIRECTORY = '/var/lib/ledgermq/store'
const SECRET_FILE_MODE = 0o600

/** The options that each step takes besides -b. */
const OPTIONS: Readonly<Record<string, readonly string[]>> = {
  check: ['m', 'o', 's', 'r'],
  copy: ['r'],
  verify: ['a'],
  cutover: ['a'],
  rollback: [],
  status: []
}

export const migrateCommand: Command = {
  name: 'migrate',
  description:
    'Replace a running RocketMQ master, DLedger group or controller group, in the steps check, copy, verify and cutover; undo it with rollback; show its status. See docs/start/migration.md.',
  argument: 'step',
  options: [
    required(
      'b',
      'brokerAddr',
      'check: a RocketMQ broker. copy, verify, cutover, rollback, status: any member of the new group.'
    ),
    value(
      'm',
      'members',
      `check: the new members as host[:listenPort], separated by commas. Default port: ${LISTEN_PORT}.`
    ),
    value(
      'o',
      'output',
      "check: directory for the new members' files. It must have the same path on their machines."
    ),
    value(
      's',
      'store',
      `check: directory below which the members keep their stores. Default: ${STORE_DIRECTORY}.`
    ),
    value('r', 'rate', 'check, copy: limit of the copy in MiB per second; 0: none.'),
    flag('a', 'all', 'verify, cutover: compare all messages. Default: a sample of each queue.')
  ],
  async run(context) {
    const { args } = context
    const step = args.get('') ?? ''
    if (!Object.hasOwn(OPTIONS, step))
      throw new UsageError(`name a step: ${Object.keys(OPTIONS).join(', ')}`)
    const other = Object.values(OPTIONS)
      .flat()
      .find(option => args.has(option) && !OPTIONS[step]!.includes(option))
    if (other !== undefined) throw new UsageError(`${step} does not take -${other}`)
    const rateLimit = args.integer('r', 0)
    if (rateLimit < 0) throw new UsageError('-r must not be negative')
    if (step === 'check') return check(context, rateLimit)
    if (step !== 'copy' && step !== 'status') return perform(context, step as MigrationStep)
    const group = new MigratingGroup(context, args.required('b'))
    if (step === 'copy') await group.awaitAccount()
    if (args.has('r')) await group.limitRate(rateLimit)
    const status = await (step === 'copy' ? group.awaitCopy() : group.status())
    context.show({ step, ...status }, () => statusText(status))
  }
}

function perform(context: CommandContext, step: MigrationStep): Promise<void> {
  const depth = context.args.has('a') ? 'all' : 'sample'
  const member = context.args.required('b')
  return runMigrationStep(context, { member, step, depth }, ({ status, failure, verification }) => {
    const { phase, master, rollback } = status
    const result = { step, succeeded: failure === null, failure, phase, master }
    if (step === 'rollback')
      return context.show({ ...result, rollback }, () => (rollback ? rollbackText(rollback) : ''))
    context.show({ ...result, verification }, () => {
      const report = verification === null ? '' : verifyText(verification)
      if (phase !== 'replaced') return report
      const origin = step === 'verify' && report !== '' ? ' The report is that of the cutover.' : ''
      return `${report}This group has replaced ${master}.${origin}\n`
    })
  })
}

function parseMembers(text: string): NewMember[] {
  return text.split(/[,;]/).map((part, at) => {
    const name = part.trim()
    const address = parseHostText(name.includes(':') ? name : `${name}:${LISTEN_PORT}`)
    if (name === '' || address === null || address.port < 3 || address.port > LISTEN_PORT_MAX)
      throw new UsageError(
        `-m ${name}: use host or host:port, with a port up to ${LISTEN_PORT_MAX}`
      )
    return { id: `n${at}`, host: address.address, port: address.port }
  })
}

async function check(context: CommandContext, rateLimit: number): Promise<void> {
  const { args, platform } = context
  const { disk } = platform
  if (args.has('m') !== args.has('o')) throw new UsageError('specify both -m and -o, or neither')
  const members = args.has('m') ? parseMembers(args.required('m')) : []
  const directory = resolve(args.get('o') ?? '.')
  const { checkMigration, CheckClient, USERS_FILE } = await loadMigration()
  const client = new CheckClient(platform, text => context.warn(text))
  const { report, files } = await checkMigration({
    platform,
    client,
    addresses: args.required('b').split(/[,;]/),
    credentials: context.credentials,
    members,
    directory,
    storeDirectory: resolve(args.get('s') ?? STORE_DIRECTORY),
    rateLimit
  }).finally(() => client.close())
  const [written, kept]: [string[], string[]] = [[], []]
  for (const [name, text] of files) {
    const path = join(directory, name)
    // The operator may have edited it, and a later run would save RocketMQ's changed settings.
    // The users must be current, however: an import would bring back a revoked one.
    if (name !== USERS_FILE && (await disk.exists(path))) {
      kept.push(name)
      continue
    }
    await disk.makeDirectory(dirname(path))
    await disk.writeFileAtomic(path, Buffer.from(text), SECRET_FILE_MODE)
    written.push(path)
  }
  const warnings = [...report.warnings]
  if (kept.length > 0)
    warnings.push(
      `${directory} keeps its ${kept.join(', ')}. To apply another -m, -s or -r, first delete all broker-n*.conf`
    )
  const succeeded = report.problems.length === 0
  context.show({ step: 'check', succeeded, ...report, warnings, files: written }, () =>
    checkText({ ...report, warnings }, written)
  )
  if (!succeeded) throw new CommandError(report.problems[0])
}
