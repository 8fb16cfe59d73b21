/**
 * Configures the AWS SDK, which finds credentials and endpoints, signs requests and parses
 * responses. Requests go through the platform's HTTP client, which enforces timeouts and fills
 * buffers.
 */
import type { S3Client, S3ClientConfig } from '@aws-sdk/client-s3'
import {
  type Clock,
  HttpClient,
  type HttpRequest,
  type HttpResponse,
  setEnvironmentDefault,
  streamOf
} from '../platform/index.ts'

const DEFAULT_REGION = 'us-east-1'

export type S3Sdk = typeof import('@aws-sdk/client-s3')

export interface S3Keys {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken?: string
}

export interface S3Options {
  readonly clock: Clock
  /** s3://bucket or s3://bucket/path. */
  readonly location: string
  /** Returns the AWS environment variables, the fallback for settings that are empty or absent. */
  readonly variables: (name: string) => string | undefined
  readonly endpoint?: string
  readonly region?: string
  /**
   * Called for each request, so that keys can be rotated. Empty keys select the AWS credential
   * chain.
   */
  keys?(): S3Keys
  /** Value of `x-amz-server-side-encryption`; empty for the bucket's default. */
  readonly encryption?: string
  readonly kmsKeyId?: string
  /** Number of retries after a transient failure, with backoff. Default 0. */
  readonly retries?: number
}

/** The HTTP side of one command. The SDK passes it on to the request handler. */
export interface Exchange {
  readonly sink?: HttpRequest['sink']
  /** Method and URL, once the request was signed. */
  request?: string
  response?: HttpResponse
}

interface SignedRequest {
  readonly method: string
  readonly protocol: string
  readonly hostname: string
  readonly port?: number
  readonly path: string
  readonly query?: Record<string, string | null>
  readonly headers: Record<string, string>
  readonly body?: Uint8Array | string
}

/** Loads the SDK, which takes a fifth of a second. */
export function loadS3Sdk(): Promise<S3Sdk> {
  // On Node.js 20 it warns that its later versions need 22. Operators cannot act on that.
  setEnvironmentDefault('AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED', 'true')
  return import('@aws-sdk/client-s3')
}

/** Keeps an SDK client for one bucket, and replaces it when keys or region change. */
export class S3Connection {
  /** Value of `Bucket` in commands. */
  readonly bucket: string
  readonly #options: S3Options
  readonly #addressing: S3ClientConfig
  readonly #http: HttpClient
  #region: string | undefined
  #current: { keys: string; client: Promise<S3Client> } | null = null

  /** Throws if the endpoint is malformed. */
  constructor(options: S3Options, bucket: string) {
    const { variables } = options
    this.#options = options
    this.#http = new HttpClient(variables('AWS_CA_BUNDLE'))
    this.#region = options.region || variables('AWS_REGION') || variables('AWS_DEFAULT_REGION')
    const configured =
      options.endpoint || variables('AWS_ENDPOINT_URL_S3') || variables('AWS_ENDPOINT_URL')
    if (configured && !/^https?:\/\/[^@?#\s]+$/.test(configured))
      throw new Error("the bucket's endpoint must look like https://host:port, without a password")
    const endpoint = configured?.replace(/\/+$/, '').replace('{bucket}', bucket)
    const namesBucket = configured?.includes('{bucket}') === true
    this.bucket = namesBucket ? endpoint! : bucket
    if (namesBucket) this.#addressing = { endpoint: endpoint!, bucketEndpoint: true }
    else this.#addressing = endpoint ? { endpoint, forcePathStyle: true } : {}
  }

  client(): Promise<S3Client> {
    const keys = this.#keys()
    const text = JSON.stringify(keys)
    if (this.#current?.keys !== text) this.#current = { keys: text, client: this.#create(keys) }
    return this.#current.client
  }

  /** Makes the next request resolve the credentials again. */
  clearCredentials(): void {
    this.#current = null
  }

  /** Uses the region that the store has named. */
  switchRegion(region: string): void {
    if (region === this.#region || !/^[a-z\d-]+$/.test(region)) return
    this.#region = region
    this.#current = null
  }

  close(): void {
    this.#http.close()
  }

  /** Returns null if neither the settings nor the variables have keys. */
  #keys(): S3Keys | null {
    const { keys, variables } = this.#options
    const own = keys?.()
    if (own !== undefined && own.accessKeyId !== '') return own
    const accessKeyId = variables('AWS_ACCESS_KEY_ID') ?? ''
    const secretAccessKey = variables('AWS_SECRET_ACCESS_KEY') ?? ''
    if (accessKeyId === '' || secretAccessKey === '') return null
    const sessionToken = variables('AWS_SESSION_TOKEN')
    return { accessKeyId, secretAccessKey, ...(sessionToken ? { sessionToken } : {}) }
  }

  async #create(keys: S3Keys | null): Promise<S3Client> {
    const { S3Client } = await loadS3Sdk()
    // The region of a profile or an instance applies to its credentials, not to explicit keys.
    const region =
      this.#region ||
      (keys === null ? await new S3Client().config.region().catch(() => null) : null) ||
      DEFAULT_REGION
    const client = new S3Client({
      ...this.#addressing,
      // `ignoreCache` reaches the credential chain: a sidecar may renew the shared files.
      ...(keys === null ? { ignoreCache: true } : { credentials: { ...keys } }),
      region,
      // R-H9: only the caller knows whether a name may be written again.
      maxAttempts: 1,
      // Many stores reject the SDK's checksum headers and trailers, or store them as content.
      requestChecksumCalculation: 'WHEN_REQUIRED',
      responseChecksumValidation: 'WHEN_REQUIRED',
      expectContinueHeader: false,
      requestHandler: { handle: this.#handle.bind(this) }
    })
    client.middlewareStack.add(
      next => args => {
        const { method, headers, query = {} } = args.request as SignedRequest
        // Not part of S3's API, and some stores reject parameters that they do not know.
        Reflect.deleteProperty(query, 'x-id')
        // Hashing 16 MiB would stall the event loop. The signed Content-MD5 covers the body.
        if (method === 'PUT') headers['x-amz-content-sha256'] = 'UNSIGNED-PAYLOAD'
        return next(args)
      },
      { step: 'build' }
    )
    return client
  }

  /** Also sends the requests to STS, which have no `exchange`. */
  async #handle(
    { method, protocol, hostname, port, path, query = {}, headers, body }: SignedRequest,
    { exchange = {} }: { exchange?: Exchange } = {}
  ): Promise<{ response: object }> {
    const address = `${protocol}//${hostname}${port === undefined ? '' : `:${port}`}${path}`
    const pairs = Object.entries(query).map(([name, value]) => `${name}=${encode(value ?? '')}`)
    const url = new URL(pairs.length === 0 ? address : `${address}?${pairs.join('&')}`)
    exchange.request = `${method} ${address}`
    const response = await this.#http.request({ method, url, headers, body, sink: exchange.sink })
    exchange.response = response
    return {
      response: {
        statusCode: response.status,
        headers: response.headers,
        body: streamOf(response.body)
      }
    }
  }
}

/** Encodes as the signature does (RFC 3986). */
function encode(text: string): string {
  const hex = (sign: string): string => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`
  return encodeURIComponent(text).replace(/[!'()*]/g, hex)
}
