/**
 * Checks that an object store is suitable for tiered storage and backups
 * (docs/operating/object-stores.md).
 */
import { type Random, reasonOf } from '../platform/index.ts'
import { readIfExists, type TieredHost, writeVerified } from '../store/parts.ts'
import type { Bucket } from './bucket.ts'

const OBJECT_BYTES = 1_024
const RANGE_AT = 100

export interface ProbeFinding {
  readonly title: string
  /** After `FAILED`, nothing may be stored. With a `WARNING`, no message is at risk. */
  readonly result: 'OK' | 'NOTE' | 'WARNING' | 'FAILED'
  readonly details: string
}

interface ProbeContext {
  readonly bucket: Bucket
  readonly folder: string
  /** Two objects in `folder`; the second has the higher name. */
  readonly names: readonly [string, string]
  readonly bytes: Buffer
}

interface Check {
  readonly title: string
  /** The consequence of a failure. If absent, a failure makes the store unsuitable. */
  readonly consequence?: string
  /** Rejects with a readable reason. */
  run(context: ProbeContext): Promise<void>
}

const CHECKS: readonly Check[] = [
  {
    title: 'A missing object is reported as missing',
    async run({ bucket, names }) {
      if ((await readIfExists(bucket, names[1])) !== null)
        throw new Error('the endpoint returns an object that was never written: is it an S3 store?')
    }
  },
  {
    title: 'An object is written, with the configured encryption, and read back',
    // The bucket does not retry timed-out writes, and one lost request must not fail the probe.
    run: ({ bucket, names, bytes }) =>
      writeVerified(bucket, names[1], bytes).catch(() => writeVerified(bucket, names[1], bytes))
  },
  {
    title: 'A range of an object is read',
    async run({ bucket, names, bytes }) {
      const range = Buffer.alloc(RANGE_AT)
      await bucket.readInto(names[1], RANGE_AT, [range])
      if (!range.equals(bytes.subarray(RANGE_AT, 2 * RANGE_AT)))
        throw new Error('the store returns other bytes')
    }
  },
  {
    title: 'An object is replaced',
    consequence: 'points and backups fail',
    run: ({ bucket, names, bytes }) => writeVerified(bucket, names[1], bytes.subarray(1))
  },
  {
    title: 'Listings are complete and in order',
    consequence: 'expired objects may stay in the bucket',
    async run({ bucket, folder, names, bytes }) {
      await bucket.write(names[0], bytes)
      const [first] = await bucket.list(folder, { max: 1 })
      if (first === undefined) throw new Error('new objects are not listed')
      const [second] = await bucket.list(folder, { after: first, max: 1 })
      if (`${folder}/${first}` !== names[0] || `${folder}/${second}` !== names[1])
        throw new Error('pages are not in the order of the names')
    }
  },
  {
    title: 'An object is deleted',
    consequence: 'expired objects stay in the bucket',
    async run({ bucket, names }) {
      await bucket.remove(names[1])
      if ((await readIfExists(bucket, names[1])) !== null) throw new Error('it can still be read')
    }
  }
]

/** Yields a finding for each check, up to the first `FAILED`. Works in a new folder in `parent`. */
export async function* probeBucket(
  bucket: Bucket,
  parent: string,
  random: Random
): AsyncGenerator<ProbeFinding> {
  const folder = `${parent}/${random.bytes(8).toString('hex')}`
  const names = [`${folder}/a`, `${folder}/b`] as const
  const context = { bucket, folder, names, bytes: random.bytes(OBJECT_BYTES) }
  let hasWritten = false
  try {
    for (const { title, consequence, run } of CHECKS) {
      const reason = await run(context).then(() => null, reasonOf)
      if (reason === null) yield { title, result: 'OK', details: '' }
      else if (consequence !== undefined)
        yield { title, result: 'WARNING', details: `${reason}, so ${consequence}` }
      else return yield { title, result: 'FAILED', details: reason }
      hasWritten = true
    }
    if (bucket.isVersioned?.() === true) {
      const details = 'deleted objects take space until a lifecycle rule expires old versions'
      yield { title: 'The bucket keeps versions', result: 'NOTE', details }
    }
  } finally {
    if (hasWritten) for (const name of names) await bucket.remove(name).catch(() => {})
  }
}

/** A member's probe of its bucket. It runs at the start, and again until the store passes. */
export class Probe {
  readonly #host: Pick<TieredHost, 'platform' | 'logger'>
  readonly #bucket: Bucket
  readonly #group: string
  #passing: Promise<void> | null = null

  constructor(host: Pick<TieredHost, 'platform' | 'logger'>, bucket: Bucket, group: string) {
    this.#host = host
    this.#bucket = bucket
    this.#group = group
  }

  async step(): Promise<false> {
    await this.ensurePassed()
    return false
  }

  /** Resolves at once if the store has passed. Otherwise probes it, and rejects with the reason. */
  ensurePassed(): Promise<void> {
    this.#passing ??= this.#run().catch((error: unknown) => {
      this.#passing = null
      throw error
    })
    return this.#passing
  }

  /** Requires the store to pass again before the next upload. */
  invalidate(): void {
    this.#passing = null
  }

  async #run(): Promise<void> {
    const { platform, logger } = this.#host
    const findings = probeBucket(this.#bucket, `${this.#group}/probes`, platform.random)
    for await (const { title, result, details } of findings) {
      if (result === 'FAILED') throw new Error(details)
      if (result === 'WARNING')
        logger.warn('LMQ2003: The object store failed a non-critical check', {
          check: title,
          details
        })
      if (result === 'NOTE') logger.info(title, { details })
    }
    logger.info('The object store passed the probe')
  }
}
