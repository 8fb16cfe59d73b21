import { backoffMs, pause, reasonOf, settlesWithin } from '../../platform/index.ts'
import { CLUSTER } from '../../store/index.ts'
import type { Feature } from '../core/feature.ts'
import type { LeaderTerm } from '../core/leaderTerm.ts'
import { ensureKeys } from '../core/members/keys.ts'
import { MetadataExchange } from '../features/clusterMetadata/exchange/index.ts'
import { JOINING } from '../features/clusterMetadata/index.ts'
import type { ClusterContext } from './context.ts'
import { BEGAN_EMPTY } from './registration/formerLogs.ts'

/** Initial retry backoff in ms. It doubles after each failure, up to the maximum. */
const RETRY_MIN_MS = 1_000
const RETRY_MAX_MS = 60_000
/** Time after which a new group registers without topics, so that `check` can ask it why, ms. */
const JOIN_WAIT_MS = 3_000

/** Creates the system topics, built-in groups and initial users. */
export function initialState(broker: ClusterContext): Feature {
  const create = (term: LeaderTerm): void => void createInitialState(broker, term)
  broker.config.onChange(changed => {
    if (changed.includes('autoCreateTopicEnable') && broker.admission.acceptsWrites())
      create(broker.term)
  })
  return { lead: create }
}

/**
 * Creates the topics, groups and users that every broker group needs. Retries until it succeeds or
 * the term ends: without its system topics, a group cannot auto-create topics for
 * producers. Registers after each attempt, so that existing topics are not delayed.
 */
async function createInitialState(broker: ClusterContext, term: LeaderTerm): Promise<void> {
  const continues = (): boolean => term.isActive && !broker.admission.isStopping
  for (let retries = 0; continues(); retries++) {
    const isCreated = await ensureInitialState(broker, term).then(
      () => true,
      (error: unknown) => {
        broker.logger.warn('LMQ3010: Failed to create the system topics; retrying', {
          reason: reasonOf(error)
        })
        return false
      }
    )
    if (continues()) broker.registration.registerNow()
    if (isCreated) return
    await pause(broker.platform.clock, backoffMs(retries, RETRY_MIN_MS, RETRY_MAX_MS))
  }
}

async function ensureInitialState(
  {
    secrets,
    platform,
    topics,
    groups,
    auth,
    audit,
    store,
    config,
    clusterMetadata
  }: ClusterContext,
  term: LeaderTerm
): Promise<void> {
  const isNew = store.tables.topics.size === 0 && config.settings.nameServers.length > 0
  await Promise.all([
    isNew ? term.execute(JOINING.put('', true), CLUSTER) : null,
    isNew ? term.execute(BEGAN_EMPTY.put('', true), CLUSTER) : null,
    term.initializeFeatureLevel(),
    ensureKeys(term, secrets, platform.random)
  ])
  let users: Promise<void> | undefined
  const ensureUsers = (): Promise<void> =>
    auth.ensureInitialUsers(name => audit.recordOwn('CREATE_INITIAL_USER', `User:${name}`))
  if (clusterMetadata.isJoining) {
    const joined = term.get(MetadataExchange).join(() => {
      users = ensureUsers()
      return users
    })
    await settlesWithin(platform.clock, JOIN_WAIT_MS, joined)
  }
  await Promise.all([topics.ensureSystemTopics(), groups.ensureBuiltIn(), users ?? ensureUsers()])
}
