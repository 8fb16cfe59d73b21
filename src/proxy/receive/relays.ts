import { type Backend, readMessages, runningInfoBody, servingGroup } from '../../client/parts.ts'
import {
  ConsumeMessageDirectlyResult,
  type RemotingCommand,
  RequestCode,
  type RequestOf,
  ResponseCode,
  response,
  responseTo
} from '../../protocol/index.ts'
import { clientMessage } from '../clientMessage.ts'
import type { ProxyClient } from '../clients/client.ts'
import type { Metadata } from '../metadata.ts'
import { Code, codeName, type Draft, type Read, type TelemetryCommand } from '../wire/index.ts'

/** Timeout for a client's response, ms. */
const RESPONSE_TIMEOUT_MS = 5_000

type ClientReply = Read<typeof TelemetryCommand>

interface Waiting {
  readonly client: ProxyClient
  resolve(reply: ClientReply | null): void
}

const RESULTS = new Map<number, 'CR_SUCCESS' | 'CR_LATER' | 'CR_RETURN_NULL'>([
  [Code.OK, 'CR_SUCCESS'],
  [Code.FAILED_TO_CONSUME_MESSAGE, 'CR_LATER'],
  [Code.MESSAGE_CORRUPTED, 'CR_RETURN_NULL']
])

/**
 * Relays operators' requests about a consumer from its brokers to its telemetry stream, and the
 * response back.
 */
export class Relays {
  readonly #backend: Backend
  readonly #metadata: Metadata
  readonly #waiting = new Map<string, Waiting>()
  #nonce = 0

  constructor(backend: Backend, metadata: Metadata) {
    this.#backend = backend
    this.#metadata = metadata
  }

  /** Brokers reach a consumer through its own connections. */
  opened(client: ProxyClient): void {
    if (client.group === null) return
    const startedMs = Math.round(this.#backend.platform.clock.wallMs())
    const serve = servingGroup(client.instance.caller, client.group)
    serve(RequestCode.CONSUME_MESSAGE_DIRECTLY, request => this.#consume(client, request))
    serve(RequestCode.GET_CONSUMER_RUNNING_INFO, request =>
      this.#describe(client, request, startedMs)
    )
  }

  responded(client: ProxyClient, reply: ClientReply): void {
    // Clients that do not support the command return it, as the Node.js client does.
    const about = reply.verifyMessageResult ?? reply.threadStackTrace ?? reply.verifyMessageCommand
    const nonce = about?.nonce ?? ''
    const waiting = this.#waiting.get(nonce)
    if (waiting?.client === client) waiting.resolve(reply)
  }

  closed(client: ProxyClient): void {
    for (const waiting of this.#waiting.values())
      if (waiting.client === client) waiting.resolve(null)
  }

  async #consume(
    client: ProxyClient,
    command: RequestOf<'CONSUME_MESSAGE_DIRECTLY'>
  ): Promise<RemotingCommand> {
    const { clock } = this.#backend.platform
    const [message] = readMessages(command.body, command.header.brokerName ?? '')
    if (message === undefined)
      return response(ResponseCode.SYSTEM_ERROR, 'the request has no message')
    const startMs = clock.monotonicMs()
    const sent = clientMessage(message, { topic: { name: message.topic } })
    const reply = await this.#request(client, nonce => ({
      verifyMessageCommand: { nonce, message: sent }
    }))
    if (reply === null) return timedOut()
    const consumeResult = RESULTS.get(reply.status?.code ?? 0)
    const body = ConsumeMessageDirectlyResult.encode({
      autoCommit: true,
      consumeResult: consumeResult ?? 'CR_THROW_EXCEPTION',
      order: false,
      ...(consumeResult === undefined ? { remark: textOf(reply) } : {}),
      spentTimeMills: Math.round(clock.monotonicMs() - startMs)
    })
    return responseTo(RequestCode.CONSUME_MESSAGE_DIRECTLY, {}, body)
  }

  async #describe(
    client: ProxyClient,
    command: RequestOf<'GET_CONSUMER_RUNNING_INFO'>,
    startedMs: number
  ): Promise<RemotingCommand> {
    const { group, isPush, subscriptions } = client.consumer!
    const { consumeMessageOrderly } = await this.#metadata.group(group)
    const includesThreads = command.header.jstackEnable === true
    const reply = includesThreads
      ? await this.#request(client, nonce => ({ printThreadStackTraceCommand: { nonce } }))
      : null
    if (includesThreads && reply === null) return timedOut()
    const body = runningInfoBody({
      instance: client.instance,
      group,
      consumeType: isPush ? 'CONSUME_PASSIVELY' : 'CONSUME_ACTIVELY',
      orderly: consumeMessageOrderly,
      clustering: true,
      // The client does not report its queues, threads and counts.
      concurrency: 0,
      consumeFrom: 'last',
      startedMs,
      queues: [],
      stats: new Map(),
      subscriptions,
      jstack: reply?.threadStackTrace?.threadStackTrace
    })
    return responseTo(RequestCode.GET_CONSUMER_RUNNING_INFO, {}, body)
  }

  /** Resolves to null if the client has no stream or does not respond. */
  #request(
    client: ProxyClient,
    commandOf: (nonce: string) => Draft<typeof TelemetryCommand>
  ): Promise<ClientReply | null> {
    const nonce = String(++this.#nonce)
    return new Promise(resolve => {
      const finish = (reply: ClientReply | null): void => {
        this.#waiting.delete(nonce)
        timer.cancel()
        resolve(reply)
      }
      const timer = this.#backend.platform.clock.after(RESPONSE_TIMEOUT_MS, () => finish(null))
      this.#waiting.set(nonce, { client, resolve: finish })
      if (!client.command(commandOf(nonce))) finish(null)
    })
  }
}

function textOf({ status }: ClientReply): string {
  return status?.message || codeName(status?.code ?? 0)
}

function timedOut(): RemotingCommand {
  return response(ResponseCode.SYSTEM_BUSY, 'call remote timeout')
}
