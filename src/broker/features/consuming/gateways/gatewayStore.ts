import { crc32 } from 'node:zlib'
import { KeyedMutex } from '../../../../platform/index.ts'
import {
  decodeGatewayStore,
  GATEWAY_CHANGES_MAX,
  GATEWAY_SPACE,
  type GatewayChange,
  type GatewayHead,
  type GatewayMessage,
  GatewayStored,
  hasPriorities,
  internedProperty,
  MessageProperty,
  ProtocolError,
  queueOfPriority,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  response,
  responseTo,
  SystemTopic,
  TopicPerm,
  Version
} from '../../../../protocol/index.ts'
import {
  type MessageInput,
  numberLists,
  type StoreTables,
  type TopicSettings,
  ValueMap
} from '../../../../store/index.ts'
import { clientOf } from '../../../core/caller.ts'
import type { Handlers } from '../../../core/handler.ts'
import type { SendPath } from '../../../produce/send/index.ts'
import {
  FENCED,
  forbidden,
  ILLEGAL,
  IN_CHOSEN_QUEUE,
  type NewTopic,
  type SendRejection
} from '../../../produce/validation/index.ts'
import { queueFor } from '../../cluster/forwarding/queues.ts'
import { storeOnce } from '../../sending/due/index.ts'
import type { DeliveryContext } from '../delivery/context.ts'
import { untilWritable } from './backpressure.ts'
import { applyChanges, commandOf, rejectionEntry } from './changes.ts'
import { deniedMessages } from './deniedMessages.ts'
import type { GatewayPops } from './pops.ts'
import { type GatewayQuotas, sessionCapacity } from './quotas.ts'
import { Senders } from './senders.ts'
import { untilLogApplied } from './untilLogApplied.ts'

type Needs = Pick<
  DeliveryContext,
  'platform' | 'config' | 'store' | 'term' | 'logger' | 'topics' | 'sendPauses' | 'stats' | 'quotas'
>

/**
 * Namespace with the last stored request of each gateway: its sequence number, and the indexes of
 * rejected messages.
 */
const SEQUENCES = new ValueMap(
  `${GATEWAY_SPACE}sequences`,
  numberLists<[sequence: number, ...rejected: number[]]>()
)
/** Deduplication window for a message that a client resends through another gateway, in ms. */
const DEDUPLICATION_WINDOW_MS = 600_000
/** Settings of topics that a gateway's message auto-creates. */
const NEW_TOPIC: NewTopic = { template: SystemTopic.AUTO_CREATE, queues: 4, sysFlag: 0 }

const WITHOUT_RATES = { ...IN_CHOSEN_QUEUE, skipsRates: true } as const

const FULL: SendRejection = {
  code: ResponseCode.SYSTEM_BUSY,
  remark: 'the topic has exhausted its quota for retained messages: remove some'
}

const KEYS = Buffer.from(MessageProperty.KEYS)

const REDELIVERED = 'a message that the transaction acknowledges was redelivered'

/** Gateways send such a message again, to the group that a new route names. */
const MOVED: SendRejection = {
  code: ResponseCode.NOT_LEADER_FOR_QUEUE,
  remark: 'the queues of the topic have moved to other broker groups'
}

const REJECTED_BEFORE: SendRejection = {
  code: ResponseCode.SYSTEM_ERROR,
  remark: 'the message was rejected'
}

/**
 * Creates the handler of GATEWAY_STORE. Messages and their state changes form one entry, so that a
 * failover neither separates nor duplicates them.
 */
export function gatewayStore(
  path: SendPath,
  pops: GatewayPops,
  quotas: GatewayQuotas
): Handlers<DeliveryContext> {
  /** Serializes each gateway's requests with messages: a retry waits for the first attempt. */
  const sending = new KeyedMutex()
  /** Two gateways may have the same message, so the second must see what the first stored. */
  const mutex = new KeyedMutex()
  /** Resolves when the running exclusive request has ended. */
  let exclusive: Promise<void> | null = null
  return {
    async GATEWAY_STORE(request, caller, broker) {
      const { address, connection } = caller
      const decoded = decode(request.body)
      // Unlike SYSTEM_ERROR, this code tells the gateway not to repeat the request.
      if (typeof decoded === 'string') return response(ResponseCode.MESSAGE_ILLEGAL, decoded)
      const { head, messages } = decoded
      const signer = broker.gate.signerOf(request)
      pops.gateways.recordHeartbeat(crc32(head.gateway), connection, head.isStopping)
      const problem = changesProblem(head.changes)
      if (problem !== null) return response(ResponseCode.SYSTEM_ERROR, problem)
      if (broker.store.tables.diskValues.isBehind && !(await untilWritable(broker, head.changes)))
        return path.responses.rejected('busy', Version.V5_0_0)
      if (messages.length === 0 && head.acks.length === 0) {
        const { term } = broker
        const apply = async (): Promise<RemotingCommand> => {
          const result = await applyChanges(term, broker, head, { account: signer, address })
          if (head.epoch !== undefined) pops.gateways.restartTimeouts()
          return result
        }
        return await mutex.run('changes', () => {
          if (head.isExclusive !== true) return apply()
          const applied = sending
            .settled()
            .then(() => untilLogApplied(broker))
            .then(apply)
          const end = (): void => {
            exclusive = null
          }
          exclusive = applied.then(end, end)
          return applied
        })
      }
      path.throttle(connection, request.body!.length)
      while (exclusive !== null) await exclusive
      const context = { path, pops, quotas, broker, address, signer }
      const run = (): Promise<RemotingCommand> => {
        const denied = deniedMessages(broker.gate, clientOf(request, caller), messages)
        return new GatewayRequest(context).run(head, messages, denied)
      }
      return await sending.run(head.gateway, () =>
        head.repeated.length === 0 ? run() : mutex.run('repetitions', run)
      )
    }
  }
}

/** Returns the request's contents, or the reason why it is malformed. */
function decode(body: Buffer | null): ReturnType<typeof decodeGatewayStore> | string {
  try {
    return decodeGatewayStore(body)
  } catch (error) {
    if (error instanceof ProtocolError) return error.message
    throw error
  }
}

function changesProblem(changes: readonly GatewayChange[]): string | null {
  if (changes.length > GATEWAY_CHANGES_MAX)
    return `more than ${GATEWAY_CHANGES_MAX} changes in one request`
  if (changes.some(({ space }) => !space.startsWith(GATEWAY_SPACE)))
    return `gateways only change values in ${GATEWAY_SPACE}…`
  return null
}

/** Returns the last stored request of a gateway; its sequence number is 0 if there is none. */
function storedRequest(
  tables: StoreTables,
  gateway: string
): { sequence: number; refused: readonly number[] } {
  const [sequence, ...rejected] = SEQUENCES.get(tables, gateway) ?? [0]
  return { sequence, refused: rejected }
}

interface RequestContext {
  readonly path: SendPath
  readonly pops: GatewayPops
  readonly quotas: GatewayQuotas
  readonly broker: Needs
  readonly address: string
  /** The gateway's own account. */
  readonly signer: string
}

/** Stores the messages of one request. */
class GatewayRequest {
  readonly #context: RequestContext

  constructor(context: RequestContext) {
    this.#context = context
  }

  async run(
    { gateway, sequence, changes, acks, isTransaction, repeated }: GatewayHead,
    messages: readonly GatewayMessage[],
    denied: ReadonlyMap<GatewayMessage, SendRejection>
  ): Promise<RemotingCommand> {
    const { broker, path, pops, quotas } = this.#context
    const { term } = broker
    const overQuota = await quotas.rejectedMessages(changes)
    const hasDenied = denied.size > 0
    const topics = await this.#topics(hasDenied ? messages.filter(m => !denied.has(m)) : messages)
    const isStored = (): boolean => storedRequest(broker.store.tables, gateway).sequence >= sequence
    const stored = await this.#stored(isStored() ? [] : repeated, messages)
    path.repeats.send_id += isStored() ? messages.length : stored.size
    const possibleDuplicates = new Set(repeated)
    /** Topics and ids of this request's messages, tracked if it may contain duplicates. */
    const ids = new Set<string>()
    const result = GatewayStored.of()
    const inputs: MessageInput[] = []
    const rejected = new Set<number | undefined>()
    Object.assign(result, sessionCapacity(broker.store.tables))
    // A retried request was already counted.
    const senders = isStored() ? null : new Senders(broker.quotas, path.congestion)
    for (const [at, message] of messages.entries()) {
      if (stored.has(at)) continue
      const topic = (hasDenied && denied.get(message)) || topics.get(message.topic)!
      const input = overQuota.has(at)
        ? FULL
        : this.#inputOf(message, topic, senders, acks.length > 0)
      if ('remark' in input) {
        result.refused.push(rejectionEntry(at, input))
        rejected.add(at)
        continue
      }
      const key = possibleDuplicates.size === 0 ? null : keyOf(message)
      if (key !== null) {
        const id = `${message.topic} ${key}`
        // The client lost its connection to the gateway, and sent the message again on another one.
        if (possibleDuplicates.has(at) && ids.has(id)) continue
        ids.add(id)
      }
      inputs.push(input)
    }
    result.slowed = senders?.finish() ?? []
    const rolledBack = (reason: string): RemotingCommand =>
      responseTo(RequestCode.GATEWAY_STORE, {}, { ...result, rolledBack: reason })
    if (!isStored()) {
      if (isTransaction && rejected.size > 0) return rolledBack(result.refused[0]!.reason)
      const applied = changes.filter(({ message }) => !rejected.has(message ?? -1))
      const commands = applied.map(commandOf)
      if (acks.length > 0) {
        const located = pops.acknowledgements(acks)
        // Without messages, the acknowledgements may be those of the first attempt.
        if (located === null && messages.length > 0) return rolledBack(REDELIVERED)
        commands.push({ type: 'popAcks', acks: located ?? [] })
      }
      commands.push(SEQUENCES.put(gateway, [sequence, ...result.refused.map(({ at }) => at)]))
      const changers = applied.map(({ account, message = -1, key, value = '' }) => ({
        account: messages[message]?.account || account,
        weight: 1 + Buffer.byteLength(key) + Buffer.byteLength(value)
      }))
      const payer = [...inputs, ...changers]
      const outcome = storeOnce(broker, term, inputs, { payer, commands, isSet: isStored })
      if (outcome === 'tooLarge' || outcome === 'illegal') {
        if (isTransaction) return rolledBack('the transaction is too large')
        // Repeating the request would block all later messages. The gateway splits it instead.
        result.refused = messages.map((_, at) => rejectionEntry(at, ILLEGAL))
        return rolledBack(ILLEGAL.remark)
      }
      if (typeof outcome === 'string') return path.responses.rejected(outcome, Version.V5_0_0)
      if (!(await outcome)) return path.responses.rejected('busy', Version.V5_0_0)
    } else {
      // The same message might be judged differently now, so the first attempt's result is
      // returned.
      const { refused } = storedRequest(broker.store.tables, gateway)
      const reasons = new Map(result.refused.map(rejection => [rejection.at, rejection]))
      result.refused = refused.map(at => reasons.get(at) ?? rejectionEntry(at, REJECTED_BEFORE))
    }
    return responseTo(RequestCode.GATEWAY_STORE, {}, result)
  }

  /** Returns the indexes of those `repeated` messages whose ids are in the log. */
  async #stored(
    repeated: readonly number[],
    messages: readonly GatewayMessage[]
  ): Promise<ReadonlySet<number>> {
    const stored = new Set<number>()
    if (repeated.length === 0) return stored
    const { broker } = this.#context
    const { store } = broker
    await untilLogApplied(broker)
    const beginTimestamp = store.storeClock.wallMs() - DEDUPLICATION_WINDOW_MS
    const query = { beginTimestamp, maxMessages: 1 }
    for (const at of repeated) {
      const message = messages[at]
      const key = message === undefined ? null : keyOf(message)
      if (key === null) continue
      const { topic } = message!
      const isIn = async (where: string): Promise<boolean> =>
        (await store.lookups.query({ ...query, topic: where, origin: topic, key })).messages
          .length > 0
      if ((await isIn(topic)) || (await isIn(SystemTopic.TIMER))) stored.add(at)
    }
    return stored
  }

  /** Returns each topic by name, auto-created if necessary and allowed, or its rejection. */
  async #topics(
    messages: readonly GatewayMessage[]
  ): Promise<ReadonlyMap<string, TopicSettings | SendRejection>> {
    const found = new Map<string, TopicSettings | SendRejection>()
    const { broker, path, address } = this.#context
    const { validator } = path
    const { quotas } = broker
    const overQuota = new Map<string, SendRejection>()
    for (const { topic, account } of messages) {
      if (found.has(topic)) continue
      const known = validator.find(topic) ?? null
      const usage = known === null ? quotas.of(account) : null
      const rejection = usage === null ? null : quotas.claim(usage, 'topics', topic)
      if (rejection !== null) overQuota.set(topic, rejection)
      else found.set(topic, known ?? (await validator.create(topic, NEW_TOPIC, address)))
    }
    for (const [topic, rejection] of overQuota) if (!found.has(topic)) found.set(topic, rejection)
    return found
  }

  #inputOf(
    message: GatewayMessage,
    topic: TopicSettings | SendRejection,
    senders: Senders | null,
    passesFence: boolean
  ): MessageInput | SendRejection {
    if ('remark' in topic) return topic
    const { broker, path, address, signer } = this.#context
    const { validator } = path
    const { properties, bornHost, body } = message
    if (broker.sendPauses.isDiverted(topic)) return MOVED
    // Remoting clients check this permission themselves.
    if ((topic.perm & TopicPerm.write) === 0) return forbidden(topic.topicName)
    // MQTT bodies may be empty.
    if (!validator.scan(properties, 0, properties.length, body.length, true)) return ILLEGAL
    const { priority } = validator.properties
    const queueId = hasPriorities(topic)
      ? queueOfPriority(priority, topic.writeQueueNums)
      : queueFor(broker, topic, message.spread)
    if (queueId === null) return MOVED
    // Using spread syntax here would cost a tenth of the leader's work for the message.
    const head = { flag: 0, sysFlag: 0, bornTimestamp: message.bornTimestamp, reconsumeTimes: 0 }
    const usage = senders?.usageOf(message) ?? null
    if (!validator.nameSender(signer, usage)) return ILLEGAL
    const input =
      validator.rejection(topic, queueId, address, passesFence) ??
      validator.check(topic, queueId, WITHOUT_RATES, usage) ??
      validator.copiedInput(topic, head, bornHost, body)
    if (input === FENCED) return MOVED
    return usage === null ? input : senders!.count(usage, topic, input)
  }
}

/** Returns the first key of a message; null if it has none. */
function keyOf({ properties }: GatewayMessage): string | null {
  return internedProperty(properties, 0, properties.length, KEYS)?.split(' ', 1)[0] ?? null
}
