import {
  GATEWAY_GROUP,
  isOfTool,
  isProtecting,
  PROTECTED_ATTRIBUTE,
  poppedTopicOf,
  RELEASED_ATTRIBUTE,
  releasedTopics,
  releaseOf
} from '../../protocol/index.ts'
import { LIGHT_QUEUES } from '../metadata/moved.ts'
import { offsetsKey } from '../metadata/offsets.ts'
import type { Tables } from '../tables/tables.ts'
import { TEXT_VALUES, ValueMap } from '../values/valueMap.ts'

/** By `topic@group`, the `releaseOf` that has ended in this broker group (releases.ts). */
export const ENDED_RELEASES = new ValueMap('endedReleases', TEXT_VALUES)

export interface PolicySettings {
  /**
   * [cleanFileForciblyEnable] null unless the operator has set it. With false, all unexpired
   * messages are owed. With true, none are: the oldest segments go, as in RocketMQ.
   */
  cleanFileForcibly: boolean | null
  /**
   * [protectUnconsumedMessages] Whether groups are protected unless their attribute says otherwise.
   * A protected group never counts as having left. Default false.
   */
  protectsAllGroups: boolean
  /** Whether the log is the copy of a RocketMQ master, whose queues must not differ. */
  suspendsTimeToLive?: boolean
}

/** Returns whether backlogs, dead letters and abandoned transactions outlive retention. */
export function keepsUnfinished(settings: PolicySettings): boolean {
  return settings.cleanFileForcibly !== true && settings.suspendsTimeToLive !== true
}

/**
 * Returns the operator's decision about a group's backlog in a topic; null if there is none. It
 * depends only on the log and the settings, so it is the same during a stop and at the next leader.
 */
export function protectionOf(
  tables: Tables,
  settings: PolicySettings,
  topic: string,
  group: string
): 'protected' | 'released' | null {
  const attributes = attributesOf(tables, group)
  // One release covers the retries of a topic, and one all light message queues.
  const wider = topic.startsWith(LIGHT_QUEUES) ? LIGHT_QUEUES : poppedTopicOf(topic, group)
  if (isReleased(tables, topic, group) || isReleased(tables, wider, group)) return 'released'
  const byDefault = settings.protectsAllGroups && (group === GATEWAY_GROUP || !isOfTool(group))
  return isProtecting(attributes[PROTECTED_ATTRIBUTE], byDefault) ? 'protected' : null
}

/** Returns what identifies the operator's last release of a backlog; undefined without one. */
export function lastRelease(tables: Tables, topic: string, group: string): string | undefined {
  return releaseOf(releasedTopics(attributesOf(tables, group)[RELEASED_ATTRIBUTE]), topic)
}

export function isReleased(tables: Tables, topic: string, group: string): boolean {
  const release = lastRelease(tables, topic, group)
  return release !== undefined && release !== ENDED_RELEASES.get(tables, offsetsKey(topic, group))
}

export function attributesOf(tables: Tables, group: string): Record<string, string | undefined> {
  return tables.groups.get(group)?.attributes ?? {}
}
