/** `mqadmin migrate`: the steps of a live migration from RocketMQ (docs/start/migration.md). */
import { dirname, join, resolve } from 'node:path'
import {
  argument,
  type CommandContext,
  CommandError,
  command,
  flag,
  integer,
  MigratingGroup,
  required,
  runMigrationStep,
  UsageError,
  type Values,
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

const OPTIONS = {
  brokerAddr: required(
    'b',
    'check: a RocketMQ broker. copy, verify, cutover, rollback, status: any member of the new group.'
  ),
  members: value(
    'm',
    `check: the new members as host[:listenPort], separated by commas. Default port: ${LISTEN_PORT}.`
  ),
  output: value(
    'o',
    "check: directory for the new members' files. It must have the same path on their machines."
  ),
  store: value(
    's',
    `check: directory below which the members keep their stores. Default: ${STORE_DIRECTORY}.`
  ),
  rate: value('r', 'check, copy: limit of the copy in MiB per second; 0: none.', integer),
  all: flag('a', 'verify, cutover: compare all messages. Default: a sample of each queue.'),
  force: flag(
    'f',
    'verify, cutover, rollback: proceed although TLS or plain_acl.yml admits other clients; rollback: also although messages have expired.'
  )
}

type MigrateOptions = Values<typeof OPTIONS>

/** The options that each step takes besides -b. */
const STEPS: Readonly<Record<string, readonly (keyof MigrateOptions)[]>> = {
  check: ['members', 'output', 'store', 'rate'],
  copy: ['rate'],
  verify: ['all', 'force'],
  cutover: ['all', 'force'],
  rollback: ['force'],
  status: []
}

export const migrateCommand = command({
  name: 'migrate',
  description:
    'Replace a running RocketMQ master, DLedger group or controller group, in the steps check, copy, verify and cutover; undo it with rollback; show its status. See docs/start/migration.md.',
  example: 'check -b 10.0.1.11:10911',
  options: { step: argument(), ...OPTIONS },
  async *run(context, options) {
    const step = options.step ?? ''
    if (!Object.hasOwn(STEPS, step))
      throw new UsageError(`name a step: ${Object.keys(STEPS).join(', ')}`)
    const other = Object.values(STEPS)
      .flat()
      .find(name => (options[name] ?? false) !== false && !STEPS[step]!.includes(name))
    if (other !== undefined) throw new UsageError(`${step} does not take -${OPTIONS[other].short}`)
    const { rate } = options
    if (rate !== null && rate < 0) throw new UsageError('-r must not be negative')
    if (step === 'check') return yield* check(context, options)
    if (step !== 'copy' && step !== 'status')
      return yield* perform(context, step as MigrationStep, options)
    const group = new MigratingGroup(context, options.brokerAddr)
    if (step === 'copy') await group.awaitAccount()
    if (rate !== null) await group.limitRate(rate)
    yield { step, ...(await (step === 'copy' ? group.awaitCopy() : group.status())) } as const
  },
  text(result) {
    if (result.step === 'check') return checkText(result, result.files)
    if (result.step === 'rollback') return result.rollback ? rollbackText(result.rollback) : ''
    if ('copy' in result) return statusText(result)
    const { step, verification, phase, master } = result
    const report = verification === null ? '' : verifyText(verification)
    if (phase !== 'replaced') return report
    const origin = step === 'verify' && report !== '' ? ' The report is that of the cutover.' : ''
    return `${report}This group has replaced ${master}.${origin}\n`
  }
})

async function* perform(context: CommandContext, step: MigrationStep, options: MigrateOptions) {
  const request = {
    member: options.brokerAddr,
    step,
    force: options.force,
    depth: options.all ? 'all' : 'sample'
  } as const
  for await (const { status, failure, verification } of runMigrationStep(context, request)) {
    const { phase, master, rollback } = status
    const result = { succeeded: failure === null, failure, phase, master }
    yield step === 'rollback' ? { step, ...result, rollback } : { step, ...result, verification }
  }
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

async function* check(context: CommandContext, options: MigrateOptions) {
  const { platform } = context
  const { disk } = platform
  if ((options.members === null) !== (options.output === null))
    throw new UsageError('specify both -m and -o, or neither')
  const members = options.members === null ? [] : parseMembers(options.members)
  const directory = resolve(options.output ?? '.')
  const { checkMigration, CheckClient, USERS_FILE } = await loadMigration()
  const client = new CheckClient(platform, text => context.warn(text))
  const { report, files } = await checkMigration({
    platform,
    client,
    addresses: options.brokerAddr.split(/[,;]/),
    credentials: context.credentials,
    members,
    directory,
    storeDirectory: resolve(options.store ?? STORE_DIRECTORY),
    rateLimit: options.rate ?? 0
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
      `${directory} keeps its ${kept.join(', ')}. To apply another -s or -r, first delete all broker-n*.conf`
    )
  const succeeded = report.problems.length === 0
  yield { step: 'check' as const, succeeded, ...report, warnings, files: written }
  if (!succeeded) throw new CommandError(report.problems[0])
}
