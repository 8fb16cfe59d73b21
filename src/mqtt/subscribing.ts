import type { ISubscribePacket, ISubscription, IUnsubscribePacket } from 'mqtt-packet'
import { isRejection } from '../client/index.ts'
import { beginsWithWildcard } from '../client/parts.ts'
import { reasonOf, settlesWithin } from '../platform/index.ts'
import { ResponseCode } from '../protocol/index.ts'
import type { Connected } from './connecting.ts'
import type { MqttConnection } from './connection.ts'
import type { GatewayContext } from './context.ts'
import { RetainedScans } from './delivery/retainedScans.ts'
import type { Subscription } from './delivery/subscription.ts'
import {
  isShared,
  isSupported,
  isTopicFilter,
  LOGGED_LENGTH,
  rocketTopicOf,
  splitShare,
  unsupportedReason
} from './names.ts'
import { Reason } from './packets/reasons.ts'
import { sourcesOf } from './sessions/restore.ts'
import { bytesOfSubscription } from './sessions/sessionMemory.ts'

const SUBSCRIPTIONS_MAX = 1_000
/** Longest delay of a SUBACK for retained messages, ms. Those of a slower group follow later. */
const RETAINED_WITHIN_MS = 2_000

/**
 * Handles SUBSCRIBE. The SUBACK confirms that the subscriptions are active, and stored if the
 * session is persistent.
 */
export async function subscribe(
  gateway: GatewayContext,
  connection: MqttConnection,
  connected: Connected,
  packet: ISubscribePacket
): Promise<void> {
  const { session } = connected
  const { subscriptions, messageId = 0, properties } = packet
  const identifier = properties?.subscriptionIdentifier
  // Clients cannot opt out of their own messages in a shared subscription (MQTT 3.8.3.1).
  const isLocalShare = subscriptions.some(({ topic, nl }) => nl === true && isShared(topic))
  if (identifier === 0 || subscriptions.length === 0 || isLocalShare) {
    connection.close(Reason.PROTOCOL_ERROR)
    return
  }
  if (!subscriptions.every(({ topic }) => isTopicFilter(topic))) {
    connection.close(Reason.MALFORMED)
    return
  }
  const length = subscriptions.reduce((sum, { topic }) => sum + Buffer.byteLength(topic), 0)
  if (!(await gateway.sessions.maySave(session, length))) {
    connection.close(Reason.QUOTA_EXCEEDED)
    return
  }
  const granted: number[] = []
  const added: string[] = []
  const own: Subscription[] = []
  const retained: string[] = []
  const reject = (filter: string, reason: Reason, why: string | null): void => {
    // One line for each packet: it may have thousands of filters.
    if (granted.every(code => code < Reason.UNSPECIFIED))
      gateway.logger.warn('LMQ6208: A subscription was rejected', {
        clientId: session.clientId,
        filter: filter.slice(0, LOGGED_LENGTH),
        reason: `0x${reason.toString(16)}`,
        why: why ?? undefined
      })
    granted.push(connection.version === 5 ? reason : Reason.UNSPECIFIED)
  }
  for (const requested of subscriptions) {
    const subscription = await accept(gateway, connected, requested, identifier)
    if (typeof subscription === 'number') {
      reject(requested.topic, subscription, unsupportedReason(requested.topic))
      continue
    }
    const isNew = !session.subscriptions.has(requested.topic)
    if (isNew && !gateway.sessions.memory.grow(session, bytesOfSubscription(subscription))) {
      reject(requested.topic, Reason.QUOTA_EXCEEDED, "the gateway's memory for sessions is full")
      continue
    }
    if (subscription.share !== null) {
      try {
        await gateway.sharedSubscriptions.join(session, subscription)
      } catch (error) {
        gateway.sharedSubscriptions.leave(session, subscription)
        const isOverQuota = isRejection(error, ResponseCode.FLOW_CONTROL)
        reject(
          requested.topic,
          isOverQuota ? Reason.QUOTA_EXCEEDED : Reason.UNSPECIFIED,
          reasonOf(error)
        )
        continue
      }
      // The next connection joins again.
      if (session.link === null) gateway.sharedSubscriptions.leave(session, subscription)
    } else if (isNew && !(await gateway.readTopics.add(subscription.filter, session.user))) {
      granted.push(connection.version === 5 ? Reason.QUOTA_EXCEEDED : Reason.UNSPECIFIED)
      continue
    }
    if (session.isOver) {
      if (subscription.share === null && isNew) gateway.readTopics.remove(subscription.filter)
      return
    }
    session.subscriptions.set(requested.topic, subscription)
    granted.push(subscription.qos)
    if (subscription.share !== null) continue
    own.push(subscription)
    if (isNew) added.push(subscription.filter)
    const { rh = 0 } = requested
    if (rh === 0 || (rh === 1 && isNew)) retained.push(subscription.filter)
  }
  // Releases the memory of those that failed.
  gateway.sessions.memory.recount(session)
  // New subscriptions get nothing that was published before, unless it is retained.
  await gateway.readTopics.caughtUp(added)
  if (session.isOver) return
  for (const filter of added)
    for (const source of gateway.readTopics.sourcesOf(filter)) source.subscribed(session, filter)
  for (const subscription of own) gateway.router.add(session, subscription)
  const reading = readRetained(gateway, session, retained)
  await session.save()
  await reading
  connection.send({ cmd: 'suback', messageId, granted })
  session.retained?.start()
}

async function readRetained(
  { readTopics, platform }: GatewayContext,
  session: Connected['session'],
  filters: readonly string[]
): Promise<void> {
  const needed = filters.filter(filter =>
    readTopics.retainedOf(filter).some(({ groups }) => groups.length > 0)
  )
  if (needed.length === 0) return
  session.retained ??= new RetainedScans(session, readTopics)
  await settlesWithin(platform.clock, RETAINED_WITHIN_MS, session.retained.add(new Set(needed)))
}

/** Returns the subscription, or the reason for rejecting it. */
async function accept(
  { access, settings, sessions }: GatewayContext,
  { session, account, isBridge }: Connected,
  requested: ISubscription,
  identifier: number | undefined
): Promise<Subscription | Reason> {
  const { share, filter } = splitShare(requested.topic)!
  if (!isSupported(filter)) return Reason.FILTER_INVALID
  if (
    session.subscriptions.size >= SUBSCRIPTIONS_MAX &&
    !session.subscriptions.has(requested.topic)
  )
    return Reason.QUOTA_EXCEEDED
  const isStored = session.isDurable || share !== null
  if (isStored && !session.subscriptions.has(requested.topic) && !sessions.mayGrow(session))
    return Reason.QUOTA_EXCEEDED
  if (settings.forbiddenFilters.includes(filter)) return Reason.UNSPECIFIED
  // A consumer group belongs to one topic.
  if (share !== null && beginsWithWildcard(filter)) return Reason.FILTER_INVALID
  // Without a first level, permissions are checked for each topic.
  const isAllowed =
    beginsWithWildcard(filter) || (await access.mayRead(account, rocketTopicOf(filter)))
  if (!isAllowed) return Reason.NOT_AUTHORIZED
  return {
    filter,
    share,
    // After a lost connection another client gets the message, which QoS 2 forbids.
    qos: share !== null && requested.qos === 2 ? 1 : requested.qos,
    // Without this, messages would loop forever between two bridged servers.
    noLocal: requested.nl === true || isBridge,
    retainAsPublished: requested.rap === true || isBridge,
    identifiers: identifier === undefined ? [] : [identifier]
  }
}

/** Handles UNSUBSCRIBE. */
export async function unsubscribe(
  { readTopics, router, sessions, sharedSubscriptions }: GatewayContext,
  connection: MqttConnection,
  { session }: Connected,
  { unsubscriptions, messageId = 0 }: IUnsubscribePacket
): Promise<void> {
  if (unsubscriptions.length === 0 || !unsubscriptions.every(isTopicFilter)) {
    connection.close(Reason.MALFORMED)
    return
  }
  if (!(await sessions.maySave(session))) {
    connection.close(Reason.QUOTA_EXCEEDED)
    return
  }
  const granted: number[] = []
  for (const text of unsubscriptions) {
    const subscription = session.subscriptions.get(text)
    granted.push(subscription === undefined ? Reason.NO_SUBSCRIPTION : Reason.SUCCESS)
    if (subscription === undefined) continue
    session.subscriptions.delete(text)
    if (subscription.share !== null) {
      sharedSubscriptions.leave(session, subscription)
      continue
    }
    const { filter } = subscription
    router.remove(session, filter)
    session.retained?.unsubscribed(filter)
    session.parked?.unsubscribed(filter)
    const late = [...readTopics.sourcesOf(filter)].filter(source => source.isLate(session))
    if (late.length > 0) {
      const needed = sourcesOf(readTopics, session)
      for (const source of late) if (!needed.has(source)) source.removeReader(session)
    }
    readTopics.remove(filter)
  }
  sessions.memory.recount(session)
  await session.save()
  connection.send({ cmd: 'unsuback', messageId, granted })
}
