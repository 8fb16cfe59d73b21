import { scatter } from '../../../src/tiered/bucket.ts'
import { type Bucket, BucketError } from '../../../src/tiered/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import type { Owner, Scheduler } from './scheduler.ts'

export const BUCKET_FAULTS = ['away', 'slow', 'errors', 'twice', 'full', 'rot', 'stalls'] as const
/** Random runs do not draw `busy` and `hangs`, which differ little from `away` and `slow`. */
export type BucketFault = (typeof BUCKET_FAULTS)[number] | 'busy' | 'hangs'

const USUAL_MS = 20
const LATE_MS_MAX = 20_000
const TIMEOUT_MS = 15_000

/**
 * An object store on simulated time. A request takes effect when it arrives, even if its sender has
 * died or lost leadership since.
 *
 *   away    every request fails
 *   slow    requests and responses take up to 20 s
 *   errors  half fail, with or without effect
 *   twice   changes take effect again, up to 20 s later
 *   full    writes are rejected
 *   rot     half of the reads return a flipped bit
 *   busy    every request gets a 503
 *   hangs   every request times out after 15 s
 *   stalls  half of the writes time out, and delete the object of their name up to 20 s later
 */
export class SimBucket {
  readonly objects = new Map<string, Buffer>()
  readonly faults = new Set<BucketFault>()
  /** Objects whose downloads break off. */
  readonly unreadable = new Set<string>()
  /** Requests that were sent, such as `PUT name`. */
  readonly requests: string[] = []
  /** Called before a change is sent. */
  onChange: (name: string, bytes: Buffer | null) => void = () => {}
  /** Returns what the store keeps of a write that it confirms. */
  kept: (name: string, bytes: Buffer) => Buffer = (_name, bytes) => bytes
  readonly #scheduler: Scheduler
  readonly #random: SeededRandom

  constructor(scheduler: Scheduler, random: SeededRandom) {
    this.#scheduler = scheduler
    this.#random = random
  }

  /** Returns the names in a folder, ascending. */
  names(folder: string): string[] {
    return [...this.objects.keys()]
      .filter(name => name.startsWith(`${folder}/`))
      .map(name => name.slice(folder.length + 1))
      .sort((a, b) => (a < b ? -1 : 1))
  }

  open(owner: Owner): Bucket {
    const waiting = new Set<(error: Error) => void>()
    let isClosed = false
    const call = <T>(method: string, name: string, effect: () => T): Promise<T> =>
      new Promise<T>((resolve, reject) => {
        if (isClosed) throw new BucketError('closed', 0)
        this.requests.push(`${method} ${name}`)
        waiting.add(reject)
        if (this.faults.has('hangs')) {
          this.#scheduler.after(TIMEOUT_MS, owner, 'net', () =>
            reject(new BucketError('no answer', 0))
          )
          return
        }
        this.#scheduler.after(this.#delayMs(), null, 'net', () => {
          let response: () => void
          try {
            const result = this.#serve(method, effect)
            response = () => resolve(result)
          } catch (error) {
            response = () => reject(error)
          }
          this.#scheduler.after(this.#delayMs(), owner, 'net', () => {
            waiting.delete(reject)
            response()
          })
        })
      })
    return {
      list: (folder, page) =>
        call('LIST', folder, () =>
          this.names(folder)
            .filter(name => name > (page?.after ?? ''))
            .slice(0, page?.max)
        ),
      read: name => call('GET', name, () => this.#read(name)),
      readInto: async (name, at, buffers) => {
        const end = buffers.reduce((sum, { length }) => sum + length, at)
        return scatter(await call('GET', name, () => this.#read(name, at, end)), buffers)
      },
      write: (name, bytes) => {
        const copy = Buffer.from(bytes)
        this.onChange(name, copy)
        if (!this.faults.has('stalls') || this.#random.chance(0.5))
          return call('PUT', name, () => void this.objects.set(name, this.kept(name, copy)))
        return call('PUT', name, () => {
          const abort = (): void => void this.objects.delete(name)
          this.#scheduler.after(this.#random.skewed(1, LATE_MS_MAX), null, 'net', abort)
          throw new BucketError('no answer', 0)
        })
      },
      remove: name => {
        this.onChange(name, null)
        return call('DELETE', name, () => void this.objects.delete(name))
      },
      close: () => {
        isClosed = true
        for (const reject of waiting) reject(new BucketError('closed', 0))
      }
    }
  }

  #delayMs(): number {
    const isLate = this.faults.has('slow') && this.#random.chance(0.5)
    return this.#random.skewed(1, isLate ? LATE_MS_MAX : USUAL_MS)
  }

  #serve<T>(method: string, effect: () => T): T {
    const { faults } = this
    const fails = (): boolean => faults.has('errors') && this.#random.chance(0.3)
    if (faults.has('away')) throw new BucketError('connection refused', 0)
    if (faults.has('full') && method === 'PUT') throw new BucketError('507 full', 507)
    if (faults.has('busy') || fails()) throw new BucketError('503 SlowDown', 503)
    const result = effect()
    if (faults.has('twice') && (method === 'PUT' || method === 'DELETE'))
      this.#scheduler.after(this.#random.skewed(1, LATE_MS_MAX), null, 'net', effect)
    if (fails()) throw new BucketError('500 InternalError', 500)
    return result
  }

  #read(name: string, at?: number, end?: number): Buffer {
    if (this.unreadable.has(name)) throw new BucketError('aborted', 0)
    const object = this.objects.get(name)
    if (object === undefined) throw new BucketError(`${name}: 404 NoSuchKey`, 404)
    const bytes = Buffer.from(object.subarray(at, end))
    if (this.faults.has('rot') && this.#random.chance(0.5))
      bytes[this.#random.below(bytes.length)]! ^= 1 << this.#random.below(8)
    return bytes
  }
}
