/** A bucket in an S3-compatible object store. */
import { createHash } from 'node:crypto'
import type { S3Client, ServerSideEncryption } from '@aws-sdk/client-s3'
import { backoffMs, endOfTick, type HttpResponse, pause, reasonOf } from '../platform/index.ts'
import { compareText } from '../protocol/index.ts'
import { type Bucket, BucketError, NOT_ENCRYPTED, scatter } from './bucket.ts'
import { type Exchange, loadS3Sdk, S3Connection, type S3Options, type S3Sdk } from './s3Client.ts'

/** Bytes hashed per event loop tick, in about half a millisecond. */
const HASH_BYTES = 256 * 1024
const FIRST_PAUSE_MS = 50
/** Transient errors with a status below 500. */
const TRANSIENT_CODES = ['RequestTimeout', 'BadDigest', 'OperationAborted', 'RequestTimeTooSkewed']
const STALE_KEY_CODES = ['ExpiredToken', 'InvalidToken', 'InvalidAccessKeyId']
/** Statuses that do not come from the store itself, which may still work on the request. */
const UNCERTAIN_STATUSES = [0, 502, 504]

/** Sends a command. `handlerOptions` must be passed to `send`. */
type Send<T> = (client: S3Client, sdk: S3Sdk, handlerOptions: object) => Promise<T>

export class S3Bucket implements Bucket {
  readonly #options: S3Options
  readonly #connection: S3Connection
  /** Empty, or ends with a slash. */
  readonly #path: string
  #wasReachable = false
  #isVersioned = false

  /** Throws if the location is not a bucket URL, or if the endpoint is malformed. */
  constructor(options: S3Options) {
    const [, bucket, path = ''] = /^s3:\/\/([^/]+)(?:\/(.*?))?\/*$/.exec(options.location) ?? []
    if (bucket === undefined) throw new Error(`${options.location}: use s3://bucket/path`)
    this.#options = options
    this.#path = path === '' ? '' : `${path}/`
    this.#connection = new S3Connection(options, bucket)
  }

  async list(folder: string, page?: { after?: string; max: number }): Promise<string[]> {
    const names = new Set<string>()
    const prefix = `${this.#path}${folder}/`
    const { max = Number.POSITIVE_INFINITY } = page ?? {}
    let after = page?.after
    for (let token: string | undefined; names.size < max; ) {
      const input = {
        Bucket: this.#connection.bucket,
        Prefix: prefix,
        MaxKeys: page === undefined ? undefined : max - names.size,
        ContinuationToken: token,
        StartAfter: token === undefined && after !== undefined ? prefix + after : undefined
      }
      const { output, response } = await this.#request((client, sdk, handlerOptions) =>
        client.send(new sdk.ListObjectsV2Command(input), handlerOptions)
      )
      // The SDK mistakes a proxy's HTML page for an empty folder.
      if (!response.body.includes('ListBucketResult'))
        throw new BucketError(`the response to a listing of ${prefix} is not a list`, 0)
      const known = names.size
      for (const { Key = '' } of output.Contents ?? []) {
        const name = Key.slice(Key.lastIndexOf('/') + 1)
        if (name > (page?.after ?? '')) names.add(name)
        if (name > (after ?? '')) after = name
      }
      const next = output.NextContinuationToken || undefined
      // Some stores end a listing early and call it complete, so only an empty page ends it.
      if (names.size === known && (next === undefined || next === token)) {
        if (output.IsTruncated === true && page === undefined)
          throw new BucketError(`the store does not continue the listing of ${prefix}`, 0)
        break
      }
      token = next
    }
    return [...names].sort(compareText)
  }

  async read(name: string): Promise<Buffer> {
    return (await this.#get(name)).body
  }

  async readInto(name: string, at: number, buffers: readonly Buffer[]): Promise<number> {
    const bytes = buffers.reduce((sum, { length }) => sum + length, 0)
    let filled = 0
    const take = (chunk: Buffer, from: number): void => {
      filled = from + scatter(chunk, buffers, from)
    }
    try {
      const { body } = await this.#get(name, `bytes=${at}-${at + bytes - 1}`, { bytes, take })
      // The status does not show whether the store ignored the range: rclone always returns 200.
      if (body.length > 0) take(body.length <= bytes ? body : body.subarray(at), 0)
      return filled
    } catch (error) {
      if ((error as BucketError).status === 416) return 0
      throw error
    }
  }

  /** Rejects with the code `NOT_ENCRYPTED` if the store does not confirm the encryption. */
  async write(name: string, bytes: Buffer): Promise<void> {
    const { encryption, kmsKeyId, clock } = this.#options
    // The hash lets the store reject a body that was damaged in transit.
    const hash = createHash('md5')
    for (let at = 0; at < bytes.length; at += HASH_BYTES) {
      if (at > 0) await endOfTick(clock)
      hash.update(bytes.subarray(at, at + HASH_BYTES))
    }
    const input = {
      ...this.#object(name),
      Body: bytes,
      ContentMD5: hash.digest('base64'),
      ServerSideEncryption: (encryption || undefined) as ServerSideEncryption | undefined,
      SSEKMSKeyId: kmsKeyId || undefined
    }
    const { output } = await this.#request(
      (client, sdk, handlerOptions) => client.send(new sdk.PutObjectCommand(input), handlerOptions),
      { isWrite: true }
    )
    if (!encryption || output.ServerSideEncryption === encryption) return
    await this.remove(name).catch(() => {})
    const reason = `the store has not confirmed the encryption ${encryption}: enable it there, or remove objectStoreEncryption`
    throw new BucketError(reason, 200, NOT_ENCRYPTED)
  }

  async remove(name: string): Promise<void> {
    try {
      const { output } = await this.#request((client, sdk, handlerOptions) =>
        client.send(new sdk.DeleteObjectCommand(this.#object(name)), handlerOptions)
      )
      // A version id proves nothing: Garage returns one, and keeps no versions.
      this.#isVersioned ||= output.DeleteMarker === true
    } catch (error) {
      if ((error as BucketError).status !== 404) throw error
    }
  }

  isVersioned(): boolean {
    return this.#isVersioned
  }

  close(): void {
    this.#connection.close()
  }

  #object(name: string): { Bucket: string; Key: string } {
    return { Bucket: this.#connection.bucket, Key: this.#path + name }
  }

  async #get(name: string, range?: string, sink?: Exchange['sink']): Promise<HttpResponse> {
    const input = { ...this.#object(name), Range: range }
    const send: Send<unknown> = (client, sdk, handlerOptions) =>
      client.send(new sdk.GetObjectCommand(input), handlerOptions)
    return (await this.#request(send, { sink })).response
  }

  async #request<T>(
    send: Send<T>,
    { sink, isWrite = false }: { sink?: Exchange['sink']; isWrite?: boolean } = {}
  ): Promise<{ output: T; response: HttpResponse }> {
    const { clock, retries = 0 } = this.#options
    for (let tries = 0, wasRedirected = false; ; ) {
      const exchange: Exchange = { sink }
      try {
        const output = await send(await this.#connection.client(), await loadS3Sdk(), { exchange })
        this.#wasReachable = true
        return { output, response: exchange.response! }
      } catch (cause) {
        const error = errorOf(cause, exchange)
        const { status, code } = error
        this.#wasReachable ||= status !== 0
        const region = exchange.response?.headers['x-amz-bucket-region']
        if (!wasRedirected && region !== undefined && [301, 307, 400].includes(status)) {
          this.#connection.switchRegion(region)
          wasRedirected = true
          continue
        }
        if (STALE_KEY_CODES.includes(code)) this.#connection.clearCredentials()
        // A wrong address is reported at once.
        const isTransient =
          (status >= 500 && status !== 501) ||
          status === 429 ||
          code === 'ExpiredToken' ||
          TRANSIENT_CODES.includes(code) ||
          (status === 0 && this.#wasReachable)
        // R-H9: the caller retries such a write under another name.
        if (!isTransient || tries >= retries || (isWrite && UNCERTAIN_STATUSES.includes(status)))
          throw error
      }
      await pause(clock, backoffMs(tries++, FIRST_PAUSE_MS))
    }
  }
}

/** Errors are logged, so they quote neither headers nor the store's text: both may contain keys. */
function errorOf(cause: unknown, { request, response }: Exchange): BucketError {
  if (request === undefined) {
    const remedy = 'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or provide a profile or a role'
    return new BucketError(`a request cannot be signed (${reasonOf(cause)}): ${remedy}`, 0)
  }
  if (response === undefined) return new BucketError(`${request} failed: ${reasonOf(cause)}`, 0)
  if (response.status < 300) return new BucketError(`${request} got a response that is not S3's`, 0)
  const { Code } = cause as { Code?: unknown }
  const code = typeof Code === 'string' && /^\w{1,64}$/.test(Code) ? Code : ''
  const { status } = response
  return new BucketError(`${request} was rejected: ${status} ${code}`.trim(), status, code)
}
