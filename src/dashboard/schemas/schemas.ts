import { z } from 'zod'
import { type Clock, type Disk, Mutex, reasonOf, withCpuLimit } from '../../platform/index.ts'
import { TextError } from '../errors.ts'
import { JsonFile } from '../jsonFile.ts'
import { BodyReader, REQUEST_STEPS } from './bodyReader.ts'
import type { Compile, Decode } from './decode.ts'

export const SCHEMA_FORMATS = ['Protobuf', 'Avro'] as const
export const SCHEMA_MAX = 256 * 1024
/** Characters of all schemas together. */
const ALL_MAX = 16 * 1024 * 1024
/** Processor time for compiling an uploaded schema, ms. The largest usual ones take a tenth. */
const COMPILE_CPU_MS = 3_000

export const schema = z.object({
  format: z.enum(SCHEMA_FORMATS),
  text: z.string(),
  type: z.string().describe('name of the Protobuf message type; empty for the only one'),
  skip: z.int().describe('bytes before the encoded value, such as the header of a registry')
})
export type Schema = Readonly<z.output<typeof schema>>

/** A compiled schema. If `decode` is null, it is unusable and `problem` has the reason. */
interface Compiled {
  readonly decode: Decode | null
  readonly problem: string
}

interface Entry {
  readonly schema: Schema
  /** null until it is needed. */
  compiled: Compiled | null
}

const content = z.record(z.string(), schema)

/** Schemas of topics, which administrators upload. Like bodies, they may be malicious. */
export class Schemas {
  readonly #clock: Clock
  readonly #file: JsonFile<Record<string, Schema>>
  readonly #entries = new Map<string, Entry>()
  readonly #changes = new Mutex()
  readonly #compilers = new Map<Schema['format'], Compile>()

  private constructor(clock: Clock, disk: Disk, directory: string) {
    this.#clock = clock
    this.#file = new JsonFile(disk, `${directory}/schemas.json`, content)
  }

  /** Opens `schemas.json` in a directory. Rejects if the file is malformed. */
  static async open(clock: Clock, disk: Disk, directory: string): Promise<Schemas> {
    const schemas = new Schemas(clock, disk, directory)
    for (const [topic, schema] of Object.entries((await schemas.#file.read()) ?? {})) {
      await schemas.#load(schema.format)
      schemas.#entries.set(topic, { schema, compiled: null })
    }
    return schemas
  }

  of(topic: string): Schema | null {
    return this.#entries.get(topic)?.schema ?? null
  }

  /** Keeps a topic's schema; null removes it. Rejects with TextError if it cannot be used. */
  set(topic: string, schema: Schema | null): Promise<void> {
    // Each change writes the whole file.
    return this.#changes.run(async () => {
      const changed = new Map(Array.from(this.#entries, ([name, entry]) => [name, entry.schema]))
      if (schema === null) changed.delete(topic)
      else changed.set(topic, schema)
      const sizes = Array.from(changed.values(), ({ text }) => text.length)
      if (sizes.reduce((sum, size) => sum + size, 0) > ALL_MAX)
        throw new TextError('There are too many schemas: delete some')
      if (schema !== null) await this.check(schema)
      await this.#file.write(Object.fromEntries(changed))
      if (schema === null) this.#entries.delete(topic)
      else this.#entries.set(topic, { schema, compiled: null })
    })
  }

  /** Rejects with TextError if a schema cannot be used. */
  async check(schema: Schema): Promise<void> {
    await this.#load(schema.format)
    const { problem } = this.#compile(schema, work => withCpuLimit(COMPILE_CPU_MS, work))
    if (problem !== '') throw new TextError('The schema cannot be used: {0}', [problem])
  }

  /** Returns a reader for the messages of one request, which does a limited amount of work. */
  reader(stepsMax = REQUEST_STEPS): BodyReader {
    return new BodyReader(this.#clock, stepsMax, topic => this.#decoderOf(topic))
  }

  /** Returns null without a schema. Throws if it cannot be used. */
  #decoderOf(topic: string): Decode | null {
    const entry = this.#entries.get(topic)
    if (entry === undefined) return null
    // It stayed within the CPU limit when it was uploaded.
    entry.compiled ??= this.#compile(entry.schema, work => work())
    const { decode, problem } = entry.compiled
    if (decode === null) throw new Error(problem)
    return decode
  }

  #compile({ format, text, type, skip }: Schema, run: (work: () => Decode) => Decode): Compiled {
    const compile = this.#compilers.get(format)!
    try {
      const decode = run(() => compile(text, type))
      return { decode: (body, work) => decode(body.subarray(skip), work), problem: '' }
    } catch (error) {
      return { decode: null, problem: reasonOf(error) }
    }
  }

  async #load(format: Schema['format']): Promise<void> {
    const { compile } = await (format === 'Avro' ? import('./avro.ts') : import('./protobuf.ts'))
    this.#compilers.set(format, compile)
  }
}
