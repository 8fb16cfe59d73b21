import { BoundedMap } from '../../platform/index.ts'
import {
  RequestCode,
  ResponseCode,
  type ResponseHeaderOf,
  TOPIC_KINDS,
  type TopicKind
} from '../../protocol/index.ts'
import { explainUnsupported } from '../admin/adminJobs.ts'
import { isFailoverError, withFailoverRetries } from '../cluster/failoverRetries.ts'
import { type TopicRoute, withoutReplaced } from '../cluster/route.ts'
import { ClientError, isRejection, nullOnCode } from '../errors.ts'
import type { ProducerParts } from '../send/producerParts.ts'
import { TEMPLATE_TOPIC } from '../send/sendRequest.ts'
import { type AnyTopic, nameOf, type TopicFeatures } from './topic.ts'

/** Maximum number of topics without features whose creation is remembered. */
const PLAIN_TOPICS_MAX = 10_000
const NO_FEATURES: TopicFeatures = {}

type Description = ResponseHeaderOf<typeof RequestCode.DECLARE_TOPIC>

/**
 * Creates topics at first use, in all broker groups and with their declared features, or checks the
 * existing ones. A send would create its topic in one group only, and without features.
 */
export class DeclaredTopics {
  readonly #parts: ProducerParts
  /** By name and features; null once the topic is known to match. */
  readonly #checks = new Map<string, Promise<void> | null>()
  /** The same for topics without features, by name. */
  readonly #creations = new BoundedMap<string, Promise<void> | null>(PLAIN_TOPICS_MAX)

  constructor(parts: ProducerParts) {
    this.#parts = parts
    parts.instance.routes.onEvicted(topic => this.#evict(topic))
  }

  /** Removes what is known about a deleted topic. Its next use declares it again. */
  #evict(full: string): void {
    const { instance, declaredTopics } = this.#parts
    declaredTopics.delete(full)
    for (const known of [this.#checks, this.#creations])
      for (const [key, running] of known)
        if (running === null && instance.namespace.full(key.split(' ')[0]!) === full)
          known.delete(key)
  }

  /**
   * Returns null if a send can go ahead. Otherwise the promise rejects with REFUSED if the topic
   * differs, or with NO_ROUTE if it is missing and cannot be created. `again` repeats a check.
   */
  declare(topic: AnyTopic, again = false): Promise<void> | null {
    if (typeof topic === 'string' || topic.features === undefined)
      return this.#spread(nameOf(topic))
    const { name, features } = topic
    const key = `${name} ${kindOf(features)} ${queuesOf(features)}`
    const known = this.#checks.get(key)
    if (known instanceof Promise || (known === null && !again)) return known
    const { instance, declaredTopics } = this.#parts
    return remembered(this.#checks, key, async () => {
      await this.#check(name, features)
      declaredTopics.set(instance.namespace.full(name), () => this.declare(topic, true)!)
    })
  }

  /** Like `declare`, for a request that creates no topic. */
  ensure(topic: AnyTopic, again: boolean): Promise<void> | null {
    if (typeof topic !== 'string' && topic.features !== undefined) return this.declare(topic, again)
    const name = nameOf(topic)
    const { instance, declaredTopics } = this.#parts
    const full = instance.namespace.full(name)
    if (!again && instance.routes.known(full) !== null) return this.#creations.get(name) ?? null
    const create = declaredTopics.get(full) ?? (() => this.#check(name, NO_FEATURES))
    return this.#creations.get(name) ?? remembered(this.#creations, name, create)
  }

  /** Like `declare`, but a consumer may start before its topic exists. */
  async declareIfPossible(topic: AnyTopic): Promise<void> {
    await this.declare(topic)?.catch(nullOnCode('NO_ROUTE'))
  }

  /** Tries to create a missing topic in all broker groups, if there are several. Never rejects. */
  #spread(name: string): Promise<void> | null {
    const { routes, namespace } = this.#parts.instance
    if ((routes.known(TEMPLATE_TOPIC)?.brokers.length ?? 0) < 2) return null
    const known = this.#creations.get(name)
    if (known !== undefined) return known?.catch(ignore) ?? null
    if (routes.known(namespace.full(name)) !== null) return null
    // RocketMQ's brokers reject the request, and the send reports all other problems itself.
    const create = (): Promise<void> => this.#check(name, NO_FEATURES, true).catch(ignore)
    return remembered(this.#creations, name, create).catch(ignore)
  }

  async #check(name: string, features: TopicFeatures, trustsRoute = false): Promise<void> {
    const { instance, options } = this.#parts
    const { routes, namespace } = instance
    this.#parts.checkStarted()
    const topic = namespace.full(name)
    const route = await this.#retrying(topic, () => routes.refresh(topic))
    if (route !== null && trustsRoute) return
    // The route of a deleted topic stays in the cache.
    let found = await this.#describe(topic, route, {})
    if (found.size === 0) {
      const template = await this.#retrying(TEMPLATE_TOPIC, () => routes.refresh(TEMPLATE_TOPIC))
      const { newTopicQueues } = options
      const creation = { kind: kindOf(features), queues: queuesOf(features), newTopicQueues }
      found = await this.#describe(topic, template, creation)
      const created = await routes.refresh(topic)
      // The topic's own groups may have come back meanwhile.
      if (found.size === 0) found = await this.#describe(topic, created, {})
      if (found.size === 0) throw missing(name, features)
    }
    for (const [brokerName, present] of features === NO_FEATURES ? [] : found) {
      const difference = differenceOf(features, present)
      if (difference === null) continue
      // No command changes the queues or the kind of a compacted topic.
      const remedy = [kindOf(features), present.kind].includes('compacted')
        ? 'change the declaration, or use another name'
        : `change the declaration, use another name, or run ${commandOf(name, features)}`
      throw new ClientError(
        'REFUSED',
        `the topic ${name} at ${brokerName} ${difference}: ${remedy}`
      )
    }
  }

  /** Resolves to the topic in each broker group of a route that has it, or has created it. */
  async #describe(
    topic: string,
    route: TopicRoute | null,
    creation: { kind?: TopicKind; queues?: number | undefined; newTopicQueues?: number }
  ): Promise<Map<string, Description>> {
    const { instance } = this.#parts
    const found = new Map<string, Description>()
    const outages: unknown[] = []
    const describeAt = async (source: string, bname: string): Promise<void> => {
      const request = async () =>
        instance.caller.request(await instance.leader(source, bname), RequestCode.DECLARE_TOPIC, {
          topic,
          bname,
          ...creation
        })
      try {
        found.set(bname, (await this.#retrying(source, request)).header)
      } catch (error) {
        if (isFailoverError(error)) outages.push(error)
        else if (!isRejection(error, ResponseCode.TOPIC_NOT_EXIST)) explainUnsupported(error)
      }
    }
    const groups = withoutReplaced(route?.brokers ?? [])
    await Promise.all(groups.map(({ brokerName }) => describeAt(route!.topic, brokerName)))
    // A group that is down can stay in the route, and the others can serve the topic without it.
    if (found.size === 0 && outages.length > 0) throw outages[0]
    return found
  }

  #retrying<T>(topic: string, run: () => Promise<T>): Promise<T> {
    const { instance, options } = this.#parts
    return withFailoverRetries(instance, topic, options.retryWithinMs, run)
  }
}

/** Keeps the promise of `run` in a map, and then null if it has succeeded. */
function remembered(
  map: Map<string, Promise<void> | null>,
  key: string,
  run: () => Promise<void>
): Promise<void> {
  const promise = run().then(
    () => void map.set(key, null),
    (error: unknown) => {
      map.delete(key)
      throw error
    }
  )
  map.set(key, promise)
  return promise
}

function ignore(): void {}

function kindOf({ priorities, orderBy, compacted }: TopicFeatures): TopicKind {
  if (priorities !== undefined) return 'priority'
  if (orderBy === 'key') return 'byKey'
  return compacted === true ? 'compacted' : 'ordinary'
}

function queuesOf({ priorities, queues }: TopicFeatures): number | undefined {
  return priorities ?? queues
}

/** Returns how an existing topic differs from its declaration, or null. */
function differenceOf(features: TopicFeatures, present: Description): string | null {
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
