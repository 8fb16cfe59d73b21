import {
  RequestCode,
  ResponseCode,
  type ResponseHeaderOf,
  TOPIC_KINDS,
  type TopicKind
} from '../../protocol/index.ts'
import { explainUnsupported } from '../admin/adminJobs.ts'
import { withFailoverRetries } from '../cluster/failoverRetries.ts'
import { withoutReplaced } from '../cluster/route.ts'
import { ClientError, isRejection } from '../errors.ts'
import type { ProducerParts } from '../send/producerParts.ts'
import { TEMPLATE_TOPIC } from '../send/sendRequest.ts'
import type { AnyTopic, TopicFeatures } from './topic.ts'

/** Creates topics with their declared features at first use, or checks the existing ones. */
export class DeclaredTopics {
  readonly #parts: ProducerParts
  /** By name and features; null once the topic is known to match. */
  readonly #checks = new Map<string, Promise<void> | null>()

  constructor(parts: ProducerParts) {
    this.#parts = parts
  }

  /**
   * Returns null if the topic can be used at once. Otherwise the promise rejects with REFUSED if
   * the topic differs, or with NO_ROUTE if it is missing and cannot be created.
   */
  declare(topic: AnyTopic): Promise<void> | null {
    if (typeof topic === 'string' || topic.features === undefined) return null
    const { name, features } = topic
    const key = `${name} ${kindOf(features)} ${queuesOf(features)}`
    const known = this.#checks.get(key)
    if (known !== undefined) return known
    const check = this.#check(name, features).then(
      () => void this.#checks.set(key, null),
      (error: unknown) => {
        this.#checks.delete(key)
        throw error
      }
    )
    this.#checks.set(key, check)
    return check
  }

  /** Like `declare`, but a consumer may start before its topic exists. */
  async declareIfPossible(topic: AnyTopic): Promise<void> {
    await this.declare(topic)?.catch((error: unknown) => {
      if (!(error instanceof ClientError && error.code === 'NO_ROUTE')) throw error
    })
  }

  async #check(name: string, features: TopicFeatures): Promise<void> {
    const { instance, options } = this.#parts
    const { routes, namespace } = instance
    this.#parts.checkStarted()
    const topic = namespace.full(name)
    const retrying = <T>(routeTopic: string, run: () => Promise<T>): Promise<T> =>
      withFailoverRetries(instance, routeTopic, options.retryWithinMs, run)
    const isNew = (await retrying(topic, () => routes.refresh(topic))) === null
    const source = isNew ? TEMPLATE_TOPIC : topic
    const route = await retrying(source, () => routes.get(source))
    if (route === null) throw missing(name, features)
    const creation = {
      kind: kindOf(features),
      queues: queuesOf(features),
      newTopicQueues: options.newTopicQueues
    }
    const checkAt = async (brokerName: string): Promise<void> => {
      const fields = { topic, bname: brokerName, ...(isNew ? creation : {}) }
      const { header } = await retrying(source, async () =>
        instance.caller.request(
          await instance.leader(source, brokerName),
          RequestCode.DECLARE_TOPIC,
          fields
        )
      ).catch((error: unknown) => {
        if (isRejection(error, ResponseCode.TOPIC_NOT_EXIST)) throw missing(name, features)
        return explainUnsupported(error)
      })
      const difference = differenceOf(features, header)
      if (difference === null) return
      // No command changes the queues or the kind of a compacted topic.
      const remedy = [kindOf(features), header.kind].includes('compacted')
        ? 'change the declaration, or use another name'
        : `change the declaration, use another name, or run ${commandOf(name, features)}`
      throw new ClientError(
        'REFUSED',
        `the topic ${name} at ${brokerName} ${difference}: ${remedy}`
      )
    }
    await Promise.all(withoutReplaced(route.brokers).map(({ brokerName }) => checkAt(brokerName)))
    if (isNew) await routes.refresh(topic)
  }
}

function kindOf({ priorities, orderBy, compacted }: TopicFeatures): TopicKind {
  if (priorities !== undefined) return 'priority'
  if (orderBy === 'key') return 'byKey'
  return compacted === true ? 'compacted' : 'ordinary'
}

function queuesOf({ priorities, queues }: TopicFeatures): number | undefined {
  return priorities ?? queues
}

/** Returns how an existing topic differs from its declaration, or null. */
function differenceOf(
  features: TopicFeatures,
  present: ResponseHeaderOf<typeof RequestCode.DECLARE_TOPIC>
): string | null {
  const kind = kindOf(features)
  const queues = queuesOf(features)
  if (present.kind !== kind) {
    const title = TOPIC_KINDS[present.kind as TopicKind]?.title ?? 'of another kind'
    return `is ${title}, but it is declared as ${TOPIC_KINDS[kind].title}`
  }
  const counts = [present.writeQueues, present.readQueues]
  const other = counts.find(count => count !== (queues ?? count))
  if (other === undefined) return null
  return `has ${other} ${kind === 'priority' ? 'priorities' : 'queues'}, but it is declared with ${queues}`
}

function missing(name: string, features: TopicFeatures): ClientError {
  return new ClientError(
    'NO_ROUTE',
    `the topic ${name} does not exist, and the brokers do not let this client create it (autoCreateTopicEnable): run ${commandOf(name, features)}`,
    { responseCode: ResponseCode.TOPIC_NOT_EXIST }
  )
}

function commandOf(name: string, features: TopicFeatures): string {
  const kind = kindOf(features)
  const queues = queuesOf(features)
  const counts = queues === undefined ? '' : ` -r ${queues} -w ${queues}`
  const mark = kind === 'ordinary' ? '' : ` -a +${TOPIC_KINDS[kind].mark}`
  return `mqadmin updateTopic -c CLUSTER -t ${name}${counts}${mark}`
}
