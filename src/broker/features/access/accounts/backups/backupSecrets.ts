import { LogOnce, reasonOf, type Timer } from '../../../../../platform/index.ts'
import { type RemotingCommand, RequestCode, typedRequest } from '../../../../../protocol/index.ts'
import { movedNameOf, STATE_NAME } from '../../../../../raft/index.ts'
import { isRedacted, redactRange, SECRET_NAMESPACES } from '../../../../../store/index.ts'
import type { Feature } from '../../../../core/feature.ts'
import type { Handler } from '../../../../core/handler.ts'
import type { LeaderTerm } from '../../../../core/leaderTerm.ts'
import type { SecurityContext } from '../context.ts'
import { readRestoredSecrets, removeRestoredSecrets } from './restoredSecrets.ts'
import { SecretCopies } from './secretCopies.ts'

/** Time for which changes of accounts are collected before their copies are written, ms. */
const DELAY_MS = 500
/** Period of the updates that find changes which were committed after their timeout, ms. */
const PERIOD_MS = 60_000

/** Gives backups and buckets their encrypted passwords, and takes those over after a restore. */
export function backupSecrets(broker: SecurityContext): Feature {
  const { secrets, config, platform, logger } = broker
  const copies = new SecretCopies(broker)
  const warnings = new LogOnce()
  let schedule = (): void => {}
  secrets.onWritten = () => schedule()
  broker.access?.onChange(() => schedule())

  const update = async (term: LeaderTerm): Promise<void> => {
    if (secrets.restored !== null) await writeRestored(broker, term)
    await copies.update(term)
    // Nobody runs a command for the uploads of tiered storage, so the log has to tell.
    const warning = config.settings.tiered === null ? '' : copies.warning()
    if (warnings.hasChanged(warning) && warning !== '')
      logger.warn('LMQ3597: The passwords in the bucket need attention', { reason: warning })
  }
  return {
    async open() {
      secrets.restored = await readRestoredSecrets(platform.disk, config.settings.rootDirectory)
    },
    lead(term) {
      let timer: Timer | null = null
      const run = (): void => {
        timer?.cancel()
        timer = null
        update(term).catch((error: unknown) => {
          logger.debug('Secrets were not copied; retrying', { reason: reasonOf(error) })
          scheduleInTerm()
        })
      }
      const scheduleInTerm = (): void => {
        timer ??= term.after(DELAY_MS, run)
      }
      schedule = scheduleInTerm
      term.every(PERIOD_MS, scheduleInTerm)
      run()
    },
    around(handler) {
      if (handler.code === RequestCode.RAFT_MAKE_BACKUP) return withCopies(handler, broker, copies)
      return handler.code === RequestCode.RAFT_READ_BACKUP ? redacting(handler, broker) : handler
    }
  }
}

/** Brings the copies up to date before a backup's snapshot. The remark has any warning. */
function withCopies(handler: Handler, broker: SecurityContext, copies: SecretCopies): Handler {
  return {
    ...handler,
    async handle(request, ...rest) {
      // A group that cannot write, as with full disks, needs its backup most.
      if (broker.admission.takesNewWrites) await copies.update(broker.term).catch(() => {})
      const warning = copies.warning()
      const response: RemotingCommand | null = await handler.handle(request, ...rest)
      return response && { ...response, remark: response.remark ?? (warning || null) }
    }
  }
}

/**
 * Redacts the ranges of the log that a backup reads. Its state was redacted when it was saved, and
 * files of moved messages have no commands.
 */
function redacting(handler: Handler, { store }: SecurityContext): Handler {
  return {
    ...handler,
    async handle(request, ...rest) {
      const response: RemotingCommand | null = await handler.handle(request, ...rest)
      if (!response?.body) return response
      const { name = '', offset } = typedRequest(RequestCode.RAFT_READ_BACKUP, request).header
      if (name === STATE_NAME || movedNameOf(name) !== null) return response
      const body = await redactRange(store.raft.log, Number(name) + Number(offset), response.body)
      return { ...response, body }
    }
  }
}

/** Replaces the redacted secrets of a restored log, and removes those that the restore gave up. */
async function writeRestored(broker: SecurityContext, term: LeaderTerm): Promise<void> {
  const { secrets, auth, platform, config, audit } = broker
  for (const namespace of SECRET_NAMESPACES)
    for (const [name, stored] of [...secrets.stored(namespace)]) {
      if (!isRedacted(stored)) continue
      if (namespace === 'authUsers' && secrets.get(namespace, name) === undefined)
        await auth.dropUser(name)
      await secrets.replaceRedacted(term, namespace, name)
    }
  await auth.ensureInitialUsers(name => audit.recordOwn('CREATE_INITIAL_USER', `User:${name}`))
  await removeRestoredSecrets(platform.disk, config.settings.rootDirectory)
  secrets.restored = null
}
