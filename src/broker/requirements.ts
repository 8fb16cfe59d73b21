/** What a configuration or a log can require. A broker that lacks such a feature does not run. */
import { isStatic, TEXT_VALUES, ValueMap } from '../store/index.ts'
import { otherGroups, ownRecord } from './cluster/registration/storedGroups.ts'
import type { CoreContext } from './core/context.ts'
import type { Feature } from './core/feature.ts'

interface Requirement {
  /** Configuration keys that require the feature unless they are empty or false. */
  readonly keys?: readonly (keyof CoreContext['config']['values'])[]
  /** Namespaces of the log's values that require it unless they are empty. */
  readonly values?: readonly string[]
  /** Returns what else requires it, or false. */
  other?(broker: CoreContext): string | false
}

/** By `Feature.name`. The store checks its own tables; a message or request is rejected alone. */
const REQUIREMENTS: Readonly<Record<string, Requirement>> = {
  accounts: {
    keys: ['aclEnable', 'authenticationEnabled', 'authorizationEnabled', 'secretsKeyPath'],
    values: ['authUsers', 'acl', 'secretsKey']
  },
  quotas: { values: ['quotas'] },
  migration: { keys: ['rocketmqMaster'], values: ['source'] },
  sites: { keys: ['siteWitness'] },
  slaves: {
    keys: ['raftJoin', 'enableSlaveActingMaster'],
    other: ({ config: { settings, values } }) =>
      settings.part !== 'member' && values.brokerRole !== 'ASYNC_MASTER' && 'brokerRole'
  },
  sqlFilter: { keys: ['enablePropertyFilter'] },
  delivery: {
    values: ['leasedGroups', 'messageRequestMode'],
    other: ({ config }) =>
      config.values.defaultMessageRequestMode === 'POP' && 'defaultMessageRequestMode'
  },
  cron: { values: ['repeatingJobs'] },
  clusterMetadata: { other: broker => otherGroups(broker).length > 0 && 'a second broker group' },
  drain: { other: broker => ownRecord(broker).state !== 'active' && 'the state of this group' },
  forwarding: {
    other: ({ store }) =>
      [...store.tables.topics.values()].some(each => each.successor) && 'a moved topic'
  },
  staticTopics: {
    other: ({ store }) => [...store.tables.topics.values()].some(isStatic) && 'a static topic'
  }
}

/** Returns the feature that rejects the start, or later calls `fail`, if one is missing. */
export function requirements(
  broker: CoreContext,
  features: readonly Feature<never>[],
  fail: (reason: string) => void
): Feature {
  const { config, store } = broker
  const missing = Object.entries(REQUIREMENTS).filter(([name]) =>
    features.every(feature => feature.name !== name)
  )
  const check = (report: (reason: string) => void): void => {
    for (const [name, { keys, values, other }] of missing) {
      const cause =
        keys?.find(key => config.values[key]) ??
        (values?.some(each => new ValueMap(each, TEXT_VALUES).size(store.tables) > 0)
          ? 'the log'
          : other?.(broker))
      if (cause) report(`${cause} requires the feature ${name}, which this build lacks`)
    }
  }
  return {
    open() {
      check(reason => {
        throw new Error(reason)
      })
      if (missing.length === 0) return
      // The log after the last checkpoint, and that of other members, is applied later.
      store.onApplied({ kinds: ['values', 'topics'] }, () => check(fail))
      config.onChange(() => check(fail))
    }
  }
}
