import { optionalText, type RemotingCommand, replyTopic } from '../protocol/index.ts'
import { AuthError } from './error.ts'
import type { AccessRequirement } from './model.ts'
import { consumerNeeds, topicNeed } from './resources.ts'
import { operators, REPLY, type Rule, type Rules } from './rules.ts'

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
  const topic = nameIn(request, rule.topic, 'topic')
  const group = nameIn(request, rule.group, 'group')
  if (rule.replies === true && topic === replyTopic(cluster)) return [topicNeed(topic, REPLY)]
  const needs = rule.more?.(request) ?? []
  return [...needs, ...namedNeeds(topic, group, rule)]
}

function namedNeeds(topic: string, group: string, { actions }: Rule): AccessRequirement[] {
  if (group !== '') return consumerNeeds(group, topic === '' ? [] : [topic], actions)
  return topic === '' ? [] : [topicNeed(topic, actions)]
}

function nameIn(request: RemotingCommand, field: string | undefined, what: string): string {
  if (field === undefined) return ''
  const isOptional = field.endsWith('?')
  // Handlers do not trim names either.
  const name = optionalText(request.extFields, isOptional ? field.slice(0, -1) : field) ?? ''
  if (name.trim() === '' && !isOptional) throw new AuthError(`${what} is null.`)
  return name
}
