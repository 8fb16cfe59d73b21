import type { AccessRequirement } from '../protocol/index.ts'
import {
  type Action,
  type Named,
  operators,
  type RemotingCommand,
  replyTopic
} from '../protocol/index.ts'
import { AuthError } from './error.ts'
import { consumerNeeds, handleNeeds, topicNeed } from './resources.ts'
import { REPLY, type Rules } from './rules.ts'

/** Name that stands for all topics or groups. Policies for single ones do not match it. */
const EVERYTHING = '*'

/**
 * Returns the permissions required for the resources that a request names; empty if an account
 * suffices. Throws AuthError if a required name is missing, ProtocolError for an unreadable body.
 */
export function needsOf(
  request: RemotingCommand,
  rules: Rules,
  cluster: string
): readonly AccessRequirement[] {
  const rule = rules.get(request.code) ?? operators
  const { actions, all } = rule
  if (all !== undefined) {
    const name = all === 'Cluster' ? cluster : EVERYTHING
    return [{ resource: { type: all, name }, actions }]
  }
  const topic = accessKeyOf(request, rule.topic, 'topic')
  const group = accessKeyOf(request, rule.group, 'group')
  if (rule.replies === true && topic === replyTopic(cluster)) return [topicNeed(topic, REPLY)]
  const needs = rule.more?.(request).flatMap(named => namedNeeds(named, actions)) ?? []
  const named = { ...(group === '' ? {} : { group }), topics: topic === '' ? [] : [topic] }
  return [...needs, ...namedNeeds(named, actions)]
}

function namedNeeds(named: Named, ofRule: readonly Action[]): AccessRequirement[] {
  const { group, topics = [], actions = ofRule } = named
  if (group === undefined) return topics.map(topic => topicNeed(topic, actions))
  if (named.byHandle) return topics.flatMap(topic => handleNeeds(group, topic))
  return consumerNeeds(group, topics, actions)
}

function accessKeyOf(request: RemotingCommand, field: string | undefined, what: string): string {
  if (field === undefined) return ''
  const isOptional = field.endsWith('?')
  // Handlers do not trim names either.
  const name = request.extFields?.[isOptional ? field.slice(0, -1) : field] ?? ''
  if (name.trim() === '' && !isOptional) throw new AuthError(`${what} is null.`)
  return name
}
