import { createHmac } from 'node:crypto'
import {
  type CallOptions,
  type Client,
  type ClientDuplexStream,
  credentials,
  type Metadata as Headers,
  Metadata,
  makeGenericClientConstructor,
  type ServiceError
} from '@grpc/grpc-js'
import type { Test } from 'tap'
import { type Clock, silentLogger, TLS_DEFAULTS } from '../../src/platform/index.ts'
import type { UnaryCalls } from '../../src/proxy/handlers.ts'
import { ProxyServer, parseProxySettings } from '../../src/proxy/index.ts'
import type * as wire from '../../src/proxy/wire/index.ts'
import { followsChecklist, SERVERS } from '../helpers/checklist.ts'
import { platform } from '../helpers/platform.ts'
import { serviceDefinition } from './serviceDefinition.ts'

export type Part = wire.Read<typeof wire.ReceiveMessageResponse>
type Settings = wire.Draft<typeof wire.Settings>
type Command = wire.Read<typeof wire.TelemetryCommand>
export type TelemetryStream = ClientDuplexStream<wire.Draft<typeof wire.TelemetryCommand>, Command>

/** A proxy in this process; stopped with the test. `more`: of its file. */
export async function startProxy(
  t: Test,
  nameServers: string,
  more: Record<string, unknown> = {},
  clock: Clock = platform.clock,
  budgetBytes = Number.POSITIVE_INFINITY
): Promise<ProxyServer> {
  const account = followsChecklist
    ? { innerClientAuthenticationCredentials: JSON.stringify(SERVERS) }
    : {}
  const proxy = new ProxyServer({
    nameServers,
    settings: parseProxySettings(
      JSON.stringify({ grpcServerPort: 0, remotingListenPort: 0, ...account, ...more })
    ).settings,
    platform: { ...platform, clock, budgetBytes },
    logger: silentLogger,
    tls: TLS_DEFAULTS
  })
  t.teardown(() => proxy.stop())
  await proxy.start()
  return proxy
}

interface ReceiveOptions {
  readonly deadlineMs?: number
  readonly gone?: AbortSignal
  readonly heard?: (part: Part) => void
}

/** The deadline of Java's clients: sixty years. */
const TELEMETRY_MS = 60 * 365 * 86_400_000

const Constructor = makeGenericClientConstructor(serviceDefinition(), 'MessagingService')

/** Speaks `apache.rocketmq.v2` in its plain words: one method for each kind of call. */
export class RpcClient {
  readonly id: string
  readonly #headers: Headers
  readonly #client: Client & Record<string, (...given: unknown[]) => unknown>

  /**
   * `port` may be a whole address. `javaVersion`: as a Java client of that version. Clients share a
   * connection unless `isAlone`.
   */
  constructor(
    port: number | string,
    id: string,
    javaVersion: string = '',
    isAlone = false,
    ca?: Buffer
  ) {
    this.id = id
    this.#headers = new Metadata()
    if (javaVersion !== '') {
      this.#headers.set('x-mq-language', 'JAVA')
      this.#headers.set('x-mq-client-version', javaVersion)
    }
    this.#headers.set('x-mq-client-id', id)
    const address = typeof port === 'string' ? port : `127.0.0.1:${port}`
    // TLS allows no IP address as a server's name, so only the issuer is verified.
    const security =
      ca === undefined
        ? credentials.createInsecure()
        : credentials.createSsl(ca, null, null, { checkServerIdentity: () => undefined })
    this.#client = new Constructor(address, security, {
      ...(ca && { 'grpc.ssl_target_name_override': 'localhost' }),
      'grpc.use_local_subchannel_pool': Number(isAlone)
    }) as never
    if (followsChecklist) this.sign(SERVERS.accessKey, SERVERS.secretKey)
  }

  /** From now on as a client in this language, such as `PYTHON`, and of this version. */
  setLanguage(language: string, version?: string): void {
    if (version !== undefined) this.#headers.set('x-mq-client-version', version)
    this.#headers.set('x-mq-language', language)
  }

  /** From now on as this user, who has the secret key. `signed`: the date; by default now. */
  sign(accessKey: string, secretKey: string, signed = new Date().toISOString()): void {
    const signature = createHmac('sha1', secretKey).update(signed).digest('hex').toUpperCase()
    const proof = `Credential=${accessKey}/r/s, SignedHeaders=x-mq-date-time, Signature=${signature}`
    this.#headers.set('x-mq-date-time', signed)
    this.#headers.set('authorization', `MQv2-HMAC-SHA1 ${proof}`)
  }

  call<N extends keyof UnaryCalls>(
    name: N,
    request: wire.Draft<UnaryCalls[N][0]>,
    deadlineMs = 10_000
  ): Promise<wire.Read<UnaryCalls[N][1]>> {
    return new Promise((resolve, reject) => {
      const responded = (error: ServiceError | null, response: never): void =>
        error === null ? resolve(response) : reject(error)
      this.#client[name]!(request, this.#headers, this.#options(deadlineMs), responded)
    })
  }

  /**
   * Collects the whole response; `gone` cancels earlier, like a client that exits. `heard` is
   * called with each part.
   */
  receive(
    request: wire.Draft<typeof wire.ReceiveMessageRequest>,
    { deadlineMs = 30_000, gone, heard }: ReceiveOptions = {}
  ): Promise<Part[]> {
    return new Promise((resolve, reject) => {
      const parts: Part[] = []
      const stream = this.#client['ReceiveMessage']!(
        request,
        this.#headers,
        this.#options(deadlineMs)
      ) as NodeJS.ReadableStream & { cancel(): void }
      const cancel = (): void => stream.cancel()
      gone?.addEventListener('abort', cancel)
      stream.once('status', () => gone?.removeEventListener('abort', cancel))
      stream.on('data', part => {
        parts.push(part)
        heard?.(part)
      })
      stream.on('end', () => resolve(parts))
      stream.on('error', reject)
    })
  }

  /**
   * Opens a telemetry stream with these settings; resolves when the server has responded with its
   * own.
   */
  settle(settings: Settings): Promise<{ stream: TelemetryStream; settings: wire.Settings }> {
    return new Promise((resolve, reject) => {
      const stream = this.#client['Telemetry']!(
        this.#headers,
        this.#options(TELEMETRY_MS)
      ) as TelemetryStream
      stream.on('error', reject)
      stream.on('data', (command: Command) => {
        if (command.settings !== undefined) resolve({ stream, settings: command.settings })
      })
      stream.write({ settings })
    })
  }

  close(): void {
    this.#client.close()
  }

  #options(withinMs: number): CallOptions {
    return { deadline: Date.now() + withinMs }
  }
}
