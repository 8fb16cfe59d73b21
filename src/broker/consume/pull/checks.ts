import { BoundedMap } from '../../../platform/index.ts'
import {
  isSystemGroup,
  PullSysFlag,
  RETRY_PREFIX,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  type ResponseTexts,
  response,
  TopicPerm
} from '../../../protocol/index.ts'
import type { GroupSettings, MessageFilter } from '../../../store/index.ts'
import {
  type ConsumerGroup,
  differingSubscribers,
  isTagType,
  notSupported,
  parseFailed,
  type Subscription,
  SubscriptionSyntaxError,
  tagSubscription
} from '../../metadata/clients/index.ts'
import { badParameterCode } from '../../produce/send/index.ts'
import type { ConsumeContext } from '../context.ts'
import type { Pull } from './pull.ts'
import type { QueriedSubscriptions } from './queriedSubscriptions.ts'

type Needs = Pick<
  ConsumeContext,
  'config' | 'consumers' | 'topics' | 'groups' | 'forbidden' | 'consumeHooks' | 'store'
>

const BROADCASTING = 'BROADCASTING'
const CONSUME_ACTIVELY = 'CONSUME_ACTIVELY'
/** Maximum number of cached pull expressions; long ones are not worth the memory. */
const EXPRESSIONS_MAX = 1_000
const KEPT_EXPRESSION_CHARACTERS_MAX = 1_024

/** A subscription as reported by the consumer itself. */
type OwnSubscription = Pick<Pull, 'subscription' | 'expressionType'>

/**
 * Checks a pull before the read, in the order of RocketMQ's `PullMessageProcessor`. A pull that
 * passes has `tagHashes`, `filter` and `settings` set.
 */
export class PullChecks {
  readonly #broker: Needs
  readonly #queried: QueriedSubscriptions
  readonly #expressions = new BoundedMap<string, Subscription>(EXPRESSIONS_MAX)

  constructor(broker: Needs, queried: QueriedSubscriptions) {
    this.#broker = broker
    this.#queried = queried
  }

  /** Returns the rejection of the pull, or null if it may read. */
  check(pull: Pull): RemotingCommand | null {
    const { config, consumeHooks, groups, topics } = this.#broker
    const host = config.settings.publicHost
    if ((config.settings.permission & TopicPerm.read) === 0)
      return forbidden('broker', `the broker[${host}] pulling message is forbidden`)
    if (pull.code === RequestCode.LITE_PULL_MESSAGE && !config.values.litePullMessageEnable)
      return forbidden('broker', `the broker[${host}] for lite pull consumer is forbidden`)
    const group = groups.findOrDefault(pull.group)
    if (group === undefined)
      return response(
        ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST,
        `subscription group [${pull.group}] does not exist`
      )
    if (!group.consumeEnable)
      return forbidden('group', `subscription group no permission, ${pull.group}`)
    const topic = topics.findReadable(pull.topic)
    if (topic === undefined)
      return response(
        ResponseCode.TOPIC_NOT_EXIST,
        `topic[${pull.topic}] not exist, apply first please!`
      )
    if ((topic.perm & TopicPerm.read) === 0)
      return forbidden('topic', `the topic[${pull.topic}] pulling message is forbidden`)
    const problem = consumeHooks.stagesOf(topic)?.groupProblem?.(group) ?? null
    if (problem !== null) return forbidden('group', problem)
    if (pull.queueId < 0 || pull.queueId >= topic.readQueueNums)
      return response(
        badParameterCode(pull.version),
        `queueId[${pull.queueId}] is illegal, topic:[${pull.topic}] topicConfig.readQueueNums:[${topic.readQueueNums}] consumer:[${pull.connection.remoteAddress}]`
      )
    pull.settings = group
    return this.#filter(pull, group)
  }

  /** Sets the filter. Returns the rejection, or null. */
  #filter(pull: Pull, group: GroupSettings): RemotingCommand | null {
    pull.tagHashes = null
    pull.filter = null
    if ((pull.sysFlag & PullSysFlag.classFilter) !== 0) return notSupported(CLASS_FILTER)
    const { filterSupportRetry, rejectPullConsumerEnable } = this.#broker.config.values
    const rejected =
      this.#resolveSubscription(pull, group) ??
      (rejectPullConsumerEnable ? this.#rejected(pull) : null)
    if (rejected === null && filterSupportRetry)
      pull.filter = this.#retryFilter(pull) ?? pull.filter
    return rejected
  }

  /** Rejects pull consumers, as RocketMQ 5.3 does with `rejectPullConsumerEnable`. */
  #rejected(pull: Pull): RemotingCommand | null {
    if (isSystemGroup(pull.group)) return null
    const consumers = this.#broker.consumers.find(pull.group)
    const isPushed = consumers !== undefined && consumers.consumeType !== CONSUME_ACTIVELY
    if (isPushed || consumers?.members.has(pull.connection.id) === true) return null
    return response(
      ResponseCode.SUBSCRIPTION_NOT_EXIST,
      "the consumer's group info not exist, or the pull consumer is rejected by server."
    )
  }

  #resolveSubscription(pull: Pull, group: GroupSettings): RemotingCommand | null {
    if ((pull.sysFlag & PullSysFlag.subscription) !== 0) return this.#ownFilter(pull, pull)
    const consumers = this.#broker.consumers.find(pull.group)
    if (!group.consumeBroadcastEnable) {
      if (consumers === undefined) return missingHeartbeatResponse(undefined, undefined)
      if (consumers.messageModel === BROADCASTING)
        return forbidden(
          'broadcasting',
          `the consumer group[${pull.group}] can not consume by broadcast way`
        )
    }
    if (this.#broker.forbidden.isForbidden(pull.group, pull.topic))
      return forbidden(
        'subscription',
        `the consumer group[${pull.group}] is forbidden for topic[${pull.topic}]`
      )
    const own = this.#broker.consumers.subscribersOf(pull.group, pull.topic, pull.connection)
    if (own !== undefined && own.versions.get(pull.connection.id)! >= pull.subVersion)
      return this.#heartbeatFilter(pull, own.subscription)
    return this.#withoutHeartbeat(pull, consumers, consumers?.subscriptions.get(pull.topic))
  }

  /**
   * Serves a consumer whose last heartbeat is missing, using its own subscription. Rejects the pull
   * and sets `lacksHeartbeat` if that is unknown.
   */
  #withoutHeartbeat(
    pull: Pull,
    consumers: ConsumerGroup | undefined,
    subscription: Subscription | undefined
  ): RemotingCommand | null {
    if (pull.subscription !== null) return this.#ownFilter(pull, pull)
    const queried = this.#queried.find(pull)
    if (queried !== undefined)
      return this.#ownFilter(pull, {
        subscription: queried.subString,
        expressionType: queried.expressionType
      })
    // Only the consumer's own tags show whether it skips the messages of another member.
    const needsTags = !pull.wasQueried && differingSubscribers(consumers, pull.topic) !== undefined
    if (!needsTags && mayReadAll(pull, subscription)) return null
    pull.lacksHeartbeat = true
    return missingHeartbeatResponse(consumers, subscription)
  }

  #heartbeatFilter(pull: Pull, subscription: Subscription): RemotingCommand | null {
    if (subscription.classFilterMode) return notSupported(CLASS_FILTER)
    if (!isTagType(subscription.expressionType))
      return this.#heartbeatExpression(pull, subscription)
    pull.tagHashes = subscription.codes
    return null
  }

  /** Sets the filter of a heartbeat whose expression is not tags. */
  #heartbeatExpression(
    pull: Pull,
    { expressionType, filter }: Subscription
  ): RemotingCommand | null {
    if (this.#broker.consumeHooks.expressionType === undefined) return notSupported(expressionType)
    if (filter === null)
      return response(
        ResponseCode.FILTER_DATA_NOT_EXIST,
        "The broker's consumer filter data is not exist!Your expression may be wrong!"
      )
    if (!this.#broker.config.values.enablePropertyFilter) return notSupported(expressionType)
    pull.filter = filter
    return null
  }

  /** Returns the filters for the original topics of retries, where all members have the same. */
  #retryFilter(pull: Pull): MessageFilter | null {
    if (pull.topic !== `${RETRY_PREFIX}${pull.group}`) return null
    const filters = new Map<string, MessageFilter>()
    for (const [topic, all] of this.#broker.consumers.find(pull.group)?.subscribers ?? []) {
      const { subscription, versions } = all[0]!
      if (all.length === 1 && versions.has(pull.connection.id) && subscription.filter !== null)
        filters.set(topic, subscription.filter)
    }
    if (filters.size === 0 || !this.#broker.config.values.enablePropertyFilter) return null
    pull.tagHashes = null
    return this.#broker.consumeHooks.expressionType!.retryFilter(filters)
  }

  /** Sets the filter from the consumer's own subscription. */
  #ownFilter(
    pull: Pull,
    { subscription: expression, expressionType }: OwnSubscription
  ): RemotingCommand | null {
    if (!isTagType(expressionType)) {
      if (expression === null || expression === '') return parseFailed()
      return this.#ownExpression(pull, expression, expressionType)
    }
    const known = this.#expressions.get(expression ?? '')
    if (known !== undefined) {
      pull.tagHashes = known.codes
      return null
    }
    try {
      const parsed = tagSubscription('', expression, 0)
      if ((expression ?? '').length <= KEPT_EXPRESSION_CHARACTERS_MAX) {
        this.#expressions.set(expression ?? '', parsed)
      }
      pull.tagHashes = parsed.codes
      return null
    } catch (error) {
      if (error instanceof SubscriptionSyntaxError) return parseFailed()
      throw error
    }
  }

  /**
   * Sets the consumer's own filter other than tags. If it does not compile, RocketMQ lets all
   * messages pass (docs/reference/compatibility.md).
   */
  #ownExpression(pull: Pull, expression: string, expressionType: string): RemotingCommand | null {
    const { config, consumeHooks } = this.#broker
    const type = consumeHooks.expressionType
    if (type === undefined || !config.values.enablePropertyFilter)
      return notSupported(expressionType)
    if (expressionType !== type.name) return parseFailed()
    const filter = type.compile(expression)
    if (filter instanceof Error) return parseFailed()
    pull.filter = filter
    return null
  }
}

/** Returns whether a pull whose own subscription is unknown may be served without a filter. */
function mayReadAll(pull: Pull, newest: Subscription | undefined): boolean {
  if (!isTagType(pull.expressionType)) return false
  if (pull.abilities.filtersTags) return true
  return newest?.expression === '*' && newest.version >= pull.subVersion
}

const CLASS_FILTER = 'class'

/** Returns RocketMQ's rejection of a pull whose consumer's last heartbeat is missing. */
function missingHeartbeatResponse(
  consumers: ConsumerGroup | undefined,
  subscription: Subscription | undefined
): RemotingCommand {
  if (consumers === undefined)
    return response(ResponseCode.SUBSCRIPTION_NOT_EXIST, "the consumer's group info not exist")
  return subscription === undefined
    ? response(ResponseCode.SUBSCRIPTION_NOT_EXIST, "the consumer's subscription not exist")
    : response(ResponseCode.SUBSCRIPTION_NOT_LATEST, "the consumer's subscription not latest")
}

/** RocketMQ's `ForbiddenType`. */
const FORBIDDEN_TYPES = {
  broker: '1',
  group: '2',
  topic: '3',
  broadcasting: '4',
  subscription: '5'
}

function forbidden(by: keyof typeof FORBIDDEN_TYPES, remark: string): RemotingCommand {
  const fields: ResponseTexts<'PULL_MESSAGE'> = { forbiddenType: FORBIDDEN_TYPES[by] }
  return response(ResponseCode.NO_PERMISSION, remark, fields)
}
