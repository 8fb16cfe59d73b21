/** A bucket in an S3-compatible object store. */
import { createHash } from 'node:crypto'
import { AwsV4Signer } from 'aws4fetch'
import {
  type Clock,
  endOfTurn,
  type HttpAnswer,
  HttpClient,
  type HttpRequest,
  pause,
  reasonOf
} from '../platform/index.ts'
import { type Bucket, BucketError, scatter } from './bucket.ts'

/** Hashed in one turn of the event loop, in about half a millisecond. */
const HASH_BYTES = 256 * 1024
const FIRST_PAUSE_MS = 50

type Content = Pick<HttpRequest, 'body' | 'sink'>
type Variables = (name: string) => string | undefined

export interface S3Keys {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken?: string
}

export interface S3Options {
  readonly clock: Clock
  /** s3://bucket or s3://bucket/path. */
  readonly place: string
  /** Returns the variables of AWS' tools, which stand in for settings that are empty or absent. */
  readonly variables: Variables
  readonly endpoint?: string
  readonly region?: string
  /** Asked for each request, so that keys can be changed. */
  keys?(): S3Keys
  /** Value of `x-amz-server-side-encryption`; empty for the bucket's default. */
  readonly encryption?: string
  readonly kmsKeyId?: string
  /** Times that a request is repeated after a passing failure, with growing pauses. Default 0. */
  readonly retries?: number
}

export class S3Bucket implements Bucket {
  readonly #options: S3Options
  readonly #root: string
  /** Empty, or ends with a slash. */
  readonly #path: string
  readonly #region: string
  readonly #client = new HttpClient()
  /** Signing keys, of which there is one a day. */
  readonly #derived = new Map<string, ArrayBuffer>()
  #wasReached = false

  /** Throws if the place is no address of a bucket, or if there are no keys. */
  constructor(options: S3Options) {
    const { place, variables } = options
    const [, bucket, path = ''] = /^s3:\/\/([^/]+)(?:\/(.*?))?\/*$/.exec(place) ?? []
    if (bucket === undefined) throw new Error(`${place}: use s3://bucket/path`)
    this.#options = options
    this.#path = path === '' ? '' : `${path}/`
    this.#region =
      options.region || variables('AWS_REGION') || variables('AWS_DEFAULT_REGION') || 'us-east-1'
    const endpoint =
      options.endpoint || variables('AWS_ENDPOINT_URL_S3') || variables('AWS_ENDPOINT_URL')
    this.#root = bucketUrl(bucket, this.#region, endpoint)
    this.#keys()
  }

  async list(folder: string, page?: { after?: string; max: number }): Promise<string[]> {
    const names: string[] = []
    const prefix = `${this.#path}${folder}/`
    const { after, max = Number.POSITIVE_INFINITY } = page ?? {}
    let token: string | undefined
    do {
      const query = [
        ['list-type', '2'],
        ['prefix', prefix]
      ]
      if (page !== undefined) query.push(['max-keys', String(max - names.length)])
      if (token !== undefined) query.push(['continuation-token', token])
      else if (after !== undefined) query.push(['start-after', prefix + after])
      const text = query.map(([name, value]) => `${name}=${encodeURIComponent(value!)}`).join('&')
      const xml = String((await this.#ask('GET', `${this.#root}?${text}`)).body)
      // The page of a proxy must not pass for an empty folder.
      if (!xml.includes('<ListBucketResult'))
        throw new BucketError(`GET ${this.#root}?${text} was not answered with a list`, 0)
      for (const [, key] of xml.matchAll(/<Key>([^<]*)<\/Key>/g))
        names.push(key!.slice(key!.lastIndexOf('/') + 1))
      token = /<NextContinuationToken>([^<]+)</.exec(xml)?.[1]
    } while (token !== undefined && names.length < max)
    return names
  }

  async read(name: string): Promise<Buffer> {
    return (await this.#ask('GET', this.#urlOf(name))).body
  }

  async readInto(name: string, at: number, buffers: readonly Buffer[]): Promise<number> {
    const bytes = buffers.reduce((sum, { length }) => sum + length, 0)
    let filled = 0
    const take = (chunk: Buffer, from: number): void => {
      filled = from + scatter(chunk, buffers, from)
    }
    const headers = { range: `bytes=${at}-${at + bytes - 1}` }
    const { body } = await this.#ask('GET', this.#urlOf(name), headers, { sink: { bytes, take } })
    // The status does not tell whether the store has ignored the range: rclone always says 200.
    if (body.length > 0) take(body.length <= bytes ? body : body.subarray(at), 0)
    return filled
  }

  async write(name: string, bytes: Buffer): Promise<void> {
    const { encryption, kmsKeyId, clock } = this.#options
    // With it the store refuses a body that was damaged on its way.
    const hash = createHash('md5')
    for (let at = 0; at < bytes.length; at += HASH_BYTES) {
      if (at > 0) await endOfTurn(clock)
      hash.update(bytes.subarray(at, at + HASH_BYTES))
    }
    const headers = {
      'content-md5': hash.digest('base64'),
      ...(encryption ? { 'x-amz-server-side-encryption': encryption } : {}),
      ...(kmsKeyId ? { 'x-amz-server-side-encryption-aws-kms-key-id': kmsKeyId } : {})
    }
    await this.#ask('PUT', this.#urlOf(name), headers, { body: bytes })
  }

  async remove(name: string): Promise<void> {
    await this.#ask('DELETE', this.#urlOf(name)).catch((error: BucketError) => {
      if (error.status !== 404) throw error
    })
  }

  close(): void {
    this.#client.close()
  }

  #urlOf(name: string): string {
    return `${this.#root}/${(this.#path + name).split('/').map(encodeURIComponent).join('/')}`
  }

  #keys(): S3Keys {
    const { keys, variables } = this.#options
    const own = keys?.()
    if (own !== undefined && own.accessKeyId !== '') return own
    const accessKeyId = variables('AWS_ACCESS_KEY_ID') ?? ''
    const secretAccessKey = variables('AWS_SECRET_ACCESS_KEY') ?? ''
    if (accessKeyId === '' || secretAccessKey === '') {
      const other = own === undefined ? '' : ', or historyAccessKey and historySecretKey'
      throw new Error(`set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment${other}`)
    }
    const sessionToken = variables('AWS_SESSION_TOKEN')
    return { accessKeyId, secretAccessKey, ...(sessionToken ? { sessionToken } : {}) }
  }

  async #ask(
    method: string,
    url: string,
    headers: Record<string, string> = {},
    content: Content = {}
  ): Promise<HttpAnswer> {
    const { clock, retries = 0 } = this.#options
    for (let tries = 0; ; tries++) {
      try {
        return await this.#askOnce(method, url, headers, content)
      } catch (error) {
        const { status } = error as BucketError
        // A wrong address is reported at once.
        const mayPass = status >= 500 || status === 429 || (status === 0 && this.#wasReached)
        if (!mayPass || tries >= retries) throw error
      }
      await pause(clock, FIRST_PAUSE_MS * 2 ** tries)
    }
  }

  /** Errors go to logs, so they quote neither headers nor the store's text: both may hold keys. */
  async #askOnce(
    method: string,
    url: string,
    plain: Record<string, string>,
    content: Content
  ): Promise<HttpAnswer> {
    const headers = await this.#signed(method, url, plain, this.#keys()).catch(() => {
      throw new BucketError('a request cannot be signed: check the keys for stray characters', 0)
    })
    const answer = await this.#client
      .request({ method, url: new URL(url), headers, ...content })
      .catch((error: unknown) => {
        throw new BucketError(`${method} ${url} failed: ${reasonOf(error)}`, 0)
      })
    this.#wasReached = true
    const { status } = answer
    if (status >= 200 && status < 300) return answer
    const code = /<Code>(\w{1,64})</.exec(answer.body.toString('utf8', 0, 4096))?.[1] ?? ''
    throw new BucketError(`${method} ${url} was refused: ${status} ${code}`.trim(), status)
  }

  async #signed(
    method: string,
    url: string,
    headers: Record<string, string>,
    keys: S3Keys
  ): Promise<Record<string, string>> {
    if (this.#derived.size > 1) this.#derived.clear()
    const scope = { service: 's3', region: this.#region, cache: this.#derived }
    const signed = await new AwsV4Signer({ method, url, headers, ...keys, ...scope }).sign()
    return Object.fromEntries(signed.headers)
  }
}

/**
 * Returns the bucket's address. Some stores want its name in the host: `{bucket}` in the endpoint.
 */
function bucketUrl(bucket: string, region: string, endpoint: string | undefined): string {
  if (!endpoint) return `https://${bucket}.s3.${region}.amazonaws.com`
  if (!/^https?:\/\/[^@?#\s]+$/.test(endpoint))
    throw new Error("the bucket's endpoint must look like https://host:port, without a password")
  const url = endpoint.replace(/\/+$/, '')
  return url.includes('{bucket}') ? url.replace('{bucket}', bucket) : `${url}/${bucket}`
}
