import {
  GATEWAY_GROUP,
  isOfTool,
  isProtecting,
  PROTECTED_ATTRIBUTE,
  poppedTopicOf,
  RELEASED_ATTRIBUTE,
  releasedTopics
} from '../../protocol/index.ts'
import type { Tables } from '../tables/tables.ts'

export interface PolicySettings {
  /**
   * [cleanFileForciblyEnable] null unless the operator has set it. With false, all unexpired messages
   * are owed. With true, none are: the oldest segments go, as in RocketMQ.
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
  const released = releasedTopics(attributes[RELEASED_ATTRIBUTE])
  if (released.includes(topic) || released.includes(poppedTopicOf(topic, group))) return 'released'
  const byDefault = settings.protectsAllGroups && (group === GATEWAY_GROUP || !isOfTool(group))
  return isProtecting(attributes[PROTECTED_ATTRIBUTE], byDefault) ? 'protected' : null
}

export function attributesOf(tables: Tables, group: string): Record<string, string | undefined> {
  return tables.groups.get(group)?.attributes ?? {}
}
