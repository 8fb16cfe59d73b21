/**
 * The feature level of a group, like Kafka's `metadata.version`: the highest level that its log has
 * used. A leader raises it to that of the oldest supported version at once, and beyond that
 * when a feature is first used. So a group that uses nothing new can be downgraded
 * (docs/operating/upgrades.md).
 */

import type { Logger } from '../platform/index.ts'
import { Capability, type RaftStatus } from '../raft/index.ts'
import type { CommandResult } from './state/types.ts'
import type { Command } from './tables/commands.ts'
import type { StoreTables } from './tables/tables.ts'
import { TEXT_VALUES, ValueMap } from './values/valueMap.ts'

/** Has one key for each enabled level, so the order of two upgrades does not matter. */
const RAISED = new ValueMap('featureLevel', TEXT_VALUES)

interface Level {
  /** The level's features: the names that `require` accepts, and their descriptions. */
  readonly features: Readonly<Record<string, string>>
  /** A member whose version supports the level announces this bit. */
  readonly capability: number
  /** Returns whether a command of the level itself has been applied, which implies the level. */
  isImplied(tables: StoreTables): boolean
  /** Must be applied before the level's features are used, even if the level is higher already. */
  readonly command?: Command
}

/** Levels 1, 2 and so on. Append only. */
const LEVELS = [
  {
    features: {
      lightQueues: 'lite topics and light queues',
      orderByKey: 'order by key',
      compaction: 'compacted topics'
    },
    capability: Capability.base,
    isImplied: tables => tables.light.isOn,
    command: { type: 'beginLight' }
  },
  {
    features: { tieredStorage: 'tiered storage' },
    capability: Capability.base,
    isImplied: tables => tables.tiered.isOn
  },
  {
    features: {
      epochs: 'log epochs',
      objectAttempts: 'attempt numbers in object names',
      encryptedSecrets: 'encrypted secrets'
    },
    capability: Capability.base,
    isImplied: tables => tables.epochs.current !== null
  }
] as const satisfies readonly Level[]

type KeysOf<T> = T extends unknown ? keyof T : never
/** A feature that older members do not support. */
export type GatedFeature = KeysOf<(typeof LEVELS)[number]['features']>

/** The highest level that this version supports. */
export const FEATURE_LEVEL_MAX: number = LEVELS.length

/** A feature cannot be used because members run a version that does not support it. */
export class UpgradeRequiredError extends Error {
  readonly code = 'LMQ_UPGRADE_REQUIRED'

  constructor(feature: GatedFeature, members: readonly string[]) {
    const { level, features } = levelOf(feature)
    super(
      `feature level ${level} is required for ${features[feature]}: upgrade ${members.join(', ')}`
    )
  }
}

export interface FeatureLevelHost {
  readonly tables: StoreTables
  readonly logger: Logger
  peers(): readonly Pick<RaftStatus['peers'][number], 'id' | 'capabilities'>[]
  execute(command: Command): Promise<CommandResult>
}

/** The gate that a feature passes before it writes anything that older members cannot apply. */
export class FeatureLevel {
  readonly #host: FeatureLevelHost
  readonly #raising = new Map<number, Promise<void>>()

  constructor(host: FeatureLevelHost) {
    this.#host = host
  }

  /** The level of the applied log. */
  get current(): number {
    const { tables } = this.#host
    const implied = LEVELS.findLastIndex(level => level.isImplied(tables)) + 1
    return Math.max(implied, ...Array.from(RAISED.keys(tables), Number))
  }

  /**
   * The highest level that all members support, as far as this member has been in contact with
   * them.
   */
  get supported(): number {
    const peers = this.#host.peers()
    const lacking = LEVELS.findIndex(level => outdated(peers, level).length > 0)
    return lacking < 0 ? FEATURE_LEVEL_MAX : lacking
  }

  /** Returns whether the log has the feature's level. */
  has(feature: GatedFeature): boolean {
    const { level, command, isImplied } = levelOf(feature)
    return command === undefined ? this.current >= level : isImplied(this.#host.tables)
  }

  /**
   * Resolves when the log has the feature's level, raising it if necessary. Leader only. Rejects
   * with `UpgradeRequiredError` if a member does not support it, otherwise like
   * `WritableStore.execute`.
   */
  async require(feature: GatedFeature): Promise<void> {
    if (this.has(feature)) return
    const members = outdated(this.#host.peers(), levelOf(feature))
    if (members.length > 0) throw new UpgradeRequiredError(feature, members)
    const { level } = levelOf(feature)
    const raising =
      this.#raising.get(level) ?? this.#raise(feature).finally(() => this.#raising.delete(level))
    this.#raising.set(level, raising)
    await raising
  }

  /** @throws Error if a newer version has raised the level beyond what this one supports. */
  throwIfUnsupported(): void {
    for (const level of RAISED.keys(this.#host.tables))
      if (Number(level) > FEATURE_LEVEL_MAX)
        throw new Error(
          `the log has feature level ${level}, and this version supports ${FEATURE_LEVEL_MAX}: upgrade this broker`
        )
  }

  async #raise(feature: GatedFeature): Promise<void> {
    const { level, command } = levelOf(feature)
    await this.#host.execute(command ?? RAISED.put(String(level), ''))
    this.#host.logger.info('Feature enabled', { feature, featureLevel: this.current })
  }
}

function levelOf(feature: GatedFeature): Level & { readonly level: number } {
  const index = LEVELS.findIndex(({ features }) => feature in features)
  return { ...LEVELS[index]!, level: index + 1 }
}

/** Returns the members that lack a level. One that is unknown must not block it: it may be dead. */
function outdated(peers: ReturnType<FeatureLevelHost['peers']>, { capability }: Level): string[] {
  return peers
    .filter(({ capabilities }) => capabilities !== null && (capabilities & capability) === 0)
    .map(({ id }) => id)
}
