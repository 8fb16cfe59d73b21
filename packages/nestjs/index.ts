import {
  BaseRpcContext,
  ClientProxy,
  type CustomTransportStrategy,
  type MessageHandler,
  type ReadPacket,
  RpcException,
  Server,
  type WritePacket
} from '@nestjs/microservices'
import {
  type Client,
  type ClientEvents,
  type ConnectOptions,
  type ConsumeOptions,
  connect,
  type DeadLetter,
  type Delivery,
  type EventListener,
  type RetryLater
} from 'ledgermq'
import { lastValueFrom } from 'rxjs'

/** Options of `LedgerMQClient`: those of `connect`. */
export type LedgerMQClientOptions = ConnectOptions

/** Options of `LedgerMQServer`: those of `connect`, and of each consumer. */
export interface LedgerMQServerOptions extends ConnectOptions {
  /** Consumer group. The group of a topic is named `<group>-<topic>`. */
  group: string
  /** Options of all consumers, such as `concurrency` and `retries`. */
  consume?: Omit<ConsumeOptions, 'group'>
}

type Listeners = { [Name in keyof ClientEvents]: EventListener<Name> }

/** Second argument of a handler: `@Ctx() context: LedgerMQContext`. */
export class LedgerMQContext extends BaseRpcContext<[Delivery]> {
  /**
   * Returns the message, its delivery attempt, and a signal that fires when the handler's result is
   * no longer accepted.
   */
  getDelivery(): Delivery {
    return this.args[0]
  }
}

/**
 * Thrown by a handler to delay or dead-letter the message: `throw new DeliveryException(new
 * DeadLetter('no such customer'))`. Nest hides the class of every other exception from transports,
 * so those trigger the usual retries.
 */
export class DeliveryException extends RpcException {
  constructor(failure: RetryLater | DeadLetter) {
    // Nest's filters pass plain objects through unchanged, but not errors.
    super({ status: 'error', message: failure.message, failure } satisfies Thrown)
  }
}

/** Form in which Nest's filters pass an exception on. */
interface Thrown {
  readonly status?: string
  readonly message?: unknown
  readonly failure?: RetryLater | DeadLetter
}

/**
 * Receives messages: `app.connectMicroservice({ strategy: new LedgerMQServer({ group: 'shop' })
 * })`. A handler's pattern is the topic. A message is redelivered to an `@EventPattern` handler
 * until it succeeds; the return value of a `@MessagePattern` handler is the reply to a request.
 */
export class LedgerMQServer extends Server<Listeners> implements CustomTransportStrategy {
  readonly #options: LedgerMQServerOptions
  readonly #waiting: ((client: Client) => void)[] = []
  #client: Client | null = null

  constructor(options: LedgerMQServerOptions) {
    super()
    this.#options = options
  }

  /** Called by Nest: connects and starts one consumer for each pattern. */
  async listen(callback: (error?: unknown) => void): Promise<void> {
    const { group, consume, ...options } = this.#options
    try {
      const client = await connect(options)
      this.#client = client
      for (const listen of this.#waiting.splice(0)) listen(client)
      await Promise.all(
        [...this.messageHandlers].map(([topic, handler]) => {
          const consumeOptions = { ...consume, group: `${group}-${topic}` }
          const run = (value: unknown, delivery: Delivery): Promise<unknown> =>
            this.#handle(handler, value, delivery)
          return handler.isEventHandler === true
            ? client.consume(topic, consumeOptions, run)
            : client.respond(topic, consumeOptions, run)
        })
      )
      callback()
    } catch (error) {
      await this.close()
      callback(error)
    }
  }

  /** Called by Nest: waits for running handlers, then closes. */
  async close(): Promise<void> {
    await this.#client?.close()
  }

  /** Registers a listener of the client's events, before or after the start. */
  on<Name extends keyof Listeners, Listener extends Listeners[Name]>(
    event: Name,
    callback: Listener
  ): void {
    const listen = (client: Client): void => void client.on(event, callback)
    if (this.#client === null) this.#waiting.push(listen)
    else listen(this.#client)
  }

  /** Returns the underlying client, for features that Nest does not cover. */
  unwrap<T>(): T {
    if (this.#client === null) throw new Error('not started: call unwrap() after listen()')
    return this.#client as T
  }

  async #handle(handler: MessageHandler, value: unknown, delivery: Delivery): Promise<unknown> {
    try {
      const result = await handler(value, new LedgerMQContext([delivery]))
      return await lastValueFrom(this.transformToObservable(result), { defaultValue: null })
    } catch (error) {
      const { message = String(error), failure } = (error ?? {}) as Thrown
      if (failure instanceof Error) throw failure
      throw error instanceof Error ? error : new Error(String(message), { cause: error })
    }
  }
}

/**
 * Sends messages: `ClientsModule.register([{ name: 'SHOP', customClass: LedgerMQClient, options
 * }])`. `emit('Orders', order)` sends to a topic; `send('PriceRequests', request)` waits for the
 * reply.
 */
export class LedgerMQClient extends ClientProxy {
  readonly #options: LedgerMQClientOptions
  #client: Promise<Client> | null = null
  #connected: Client | null = null

  constructor(options: LedgerMQClientOptions = {}) {
    super()
    this.#options = options
  }

  /** Connects. The first message also connects implicitly. */
  connect(): Promise<Client> {
    this.#client ??= connect(this.#options).then(
      client => {
        this.#connected = client
        return client
      },
      error => {
        this.#client = null
        throw error
      }
    )
    return this.#client
  }

  /** Waits for pending messages, then closes. */
  async close(): Promise<void> {
    const client = this.#client
    this.#client = null
    this.#connected = null
    await (await client?.catch(() => null))?.close()
  }

  /**
   * Returns the underlying client, for transactions and other features that Nest does not cover.
   */
  unwrap<T>(): T {
    if (this.#connected === null) throw new Error('not connected: await connect() first')
    return this.#connected as T
  }

  protected publish(packet: ReadPacket, callback: (packet: WritePacket) => void): () => void {
    const ended = new AbortController()
    this.connect()
      .then(client =>
        client.request(this.normalizePattern(packet.pattern), packet.data, null, {
          signal: ended.signal
        })
      )
      .then(
        response => callback({ response, isDisposed: true }),
        err => callback({ err })
      )
    return () => ended.abort()
  }

  protected async dispatchEvent<T>(packet: ReadPacket): Promise<T> {
    const client = await this.connect()
    return (await client.send(this.normalizePattern(packet.pattern), packet.data)) as T
  }
}
