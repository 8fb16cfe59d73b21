/** Real S3-compatible stores for tests, chaos runs and benchmarks, and a way to make them misbehave. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, openSync, writeFileSync } from 'node:fs'
import { createServer, request, type Server } from 'node:http'
import { join, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { createRealPlatform } from '../../src/platform/index.ts'
import { S3Bucket, type S3Options } from '../../src/tiered/index.ts'

/** Stores by the names of their programs. */
export const STORES = {
  weed: 'seaweedfs',
  minio: 'minio',
  garage: 'garage',
  rclone: 'rclone'
} as const
export type StoreName = (typeof STORES)[keyof typeof STORES]
/** In the form that Garage demands. */
export const KEYS = {
  accessKeyId: `GK${'c0ffee'.repeat(4)}`,
  secretAccessKey: 'c0ffee00'.repeat(8)
}
export const LOCATION = 's3://history/mq'
const START_MS = 180_000
const SLOW_MS = 4_000

/** Returns a broker's keys for a store at this address. */
export function tieredKeys(endpoint: string): Record<string, string> {
  return {
    objectStoreBucket: LOCATION,
    objectStoreEndpoint: endpoint,
    objectStoreAccessKey: KEYS.accessKeyId,
    objectStoreSecretKey: KEYS.secretAccessKey
  }
}

export class ObjectStore {
  readonly name: StoreName
  readonly port: number
  readonly url: string
  readonly #directory: string
  #child: ChildProcess | null = null

  /** SeaweedFS also takes the seven ports after `port`. */
  constructor(name: StoreName, directory: string, port: number) {
    this.name = name
    this.port = port
    this.url = `http://127.0.0.1:${port}`
    this.#directory = resolve(directory)
  }

  bucket(more: Partial<S3Options> = {}): S3Bucket {
    const { clock } = createRealPlatform()
    const options = { clock, location: LOCATION, endpoint: this.url, keys: () => KEYS }
    return new S3Bucket({ ...options, variables: () => undefined, ...more })
  }

  /** Resolves when it takes objects. */
  async start(): Promise<void> {
    if (this.#child !== null) return
    mkdirSync(this.#directory, { recursive: true })
    const file = join(this.#directory, 'keys.json')
    const credentials = [{ accessKey: KEYS.accessKeyId, secretKey: KEYS.secretAccessKey }]
    const identity = { name: 'test', credentials, actions: ['Admin', 'Read', 'Write', 'List'] }
    writeFileSync(file, JSON.stringify({ identities: [identity] }))
    const out = openSync(join(this.#directory, 'out'), 'a')
    const child = spawn('scripts/object-store.sh', [this.name, file, String(this.port)], {
      stdio: ['ignore', out, out]
    })
    this.#child = child
    const bucket = this.bucket()
    const endMs = performance.now() + START_MS
    for (;;) {
      // SeaweedFS takes a tiny object before it has volumes.
      const failure = await bucket.write('probe', Buffer.alloc(65_536)).then(() => null, String)
      if (failure === null) return bucket.close()
      if (child.exitCode !== null || performance.now() > endMs)
        throw new Error(`${this.name} does not start, see ${this.#directory}/out: ${failure}`)
      await pause(200)
    }
  }

  /** Kill -9. */
  async kill(): Promise<void> {
    const child = this.#child
    this.#child = null
    if (child?.kill('SIGKILL') === true) await once(child, 'exit')
  }
}

export type Misbehaviour = 'slow' | 'full' | '503'

/** Forwards requests to a store, unless it is configured to misbehave. */
export class BucketRelay {
  misbehaviour: Misbehaviour | null = null
  readonly #server: Server

  constructor(storePort: number) {
    this.#server = createServer(async (incoming, response) => {
      const { method, url: path, headers } = incoming
      const reject = (status: number, code: string): void => {
        incoming.resume()
        response.writeHead(status).end(`<Error><Code>${code}</Code></Error>`)
      }
      if (this.misbehaviour === '503') return reject(503, 'SlowDown')
      if (this.misbehaviour === 'full' && method === 'PUT') return reject(507, 'QuotaExceeded')
      if (this.misbehaviour === 'slow') await pause(SLOW_MS)
      const passed = request(
        { host: '127.0.0.1', port: storePort, method, path, headers },
        reply => {
          reply.on('error', () => response.destroy())
          reply.pipe(response.writeHead(reply.statusCode!, reply.headers))
        }
      )
      passed.on('error', () => response.destroy())
      response.on('close', () => response.writableFinished || passed.destroy())
      incoming.pipe(passed)
    })
  }

  async listen(host: string, port: number): Promise<void> {
    await once(this.#server.listen(port, host), 'listening')
  }

  close(): void {
    this.#server.closeAllConnections()
    this.#server.close()
  }
}
