import {
  COMPLETION_SENDS_MAX,
  COMPLETION_STEPS_MAX,
  type FieldsOf,
  RequestCode
} from '../../protocol/index.ts'
import type { ProducerParts } from '../send/producerParts.ts'

/** Maximum size of the messages of one batch, bytes. */
const BYTES_MAX = 256 * 1024
const SEPARATORS = /[,;]/

/** The fields of a COMPLETE_MESSAGE. */
type StepFields = FieldsOf<typeof RequestCode.COMPLETE_MESSAGE>

interface Step {
  readonly fields: StepFields
  readonly count: number
  readonly body: Buffer
  readonly resolve: (isStored: boolean) => void
}

interface Batch {
  readonly address: string
  readonly steps: Step[]
  count: number
  bytes: number
}

/** Sends the steps that one consumer's leased jobs make in an event loop tick in one request. */
export class StepBatcher {
  readonly #parts: ProducerParts
  /** The batch that is still filled. Steps for another broker or topic begin the next one. */
  #open: Batch | null = null

  constructor(parts: ProducerParts) {
    this.#parts = parts
  }

  /**
   * Resolves to whether the step was stored and acknowledged as part of a batch. Otherwise the
   * caller sends it alone, which is safe even if it was stored. `body` has `count` messages.
   */
  complete(address: string, fields: StepFields, count: number, body: Buffer): Promise<boolean> {
    if (SEPARATORS.test(fields.messageId) || SEPARATORS.test(fields.extraInfo ?? ','))
      return Promise.resolve(false)
    const batch = this.#batchFor(address, fields.topic, count, body.length)
    batch.count += count
    batch.bytes += body.length
    return new Promise(resolve => batch.steps.push({ fields, count, body, resolve }))
  }

  #batchFor(address: string, topic: string, count: number, bytes: number): Batch {
    const open = this.#open
    const fits =
      open?.address === address &&
      open.steps[0]!.fields.topic === topic &&
      open.steps.length < COMPLETION_STEPS_MAX &&
      open.count + count <= COMPLETION_SENDS_MAX &&
      open.bytes + bytes <= BYTES_MAX
    if (fits) return open
    const batch: Batch = { address, steps: [], count: 0, bytes: 0 }
    this.#open = batch
    this.#parts.instance.platform.clock.atTickEnd(() => {
      if (this.#open === batch) this.#open = null
      void this.#send(batch)
    })
    return batch
  }

  async #send(batch: Batch): Promise<void> {
    // The single requests report what has failed.
    const completed = batch.steps.length > 1 ? await this.#request(batch).catch(() => '') : ''
    for (const [at, { resolve }] of batch.steps.entries()) resolve(completed[at] === '1')
  }

  async #request({ address, steps }: Batch): Promise<string> {
    const { instance, options } = this.#parts
    const { consumerGroup, topic, bname } = steps[0]!.fields
    const items = steps.map(
      ({ fields: { offset, messageId, attemptId, digest, extraInfo }, count }) =>
        `${offset},${messageId},${attemptId},${digest},${extraInfo},${count}`
    )
    const sending = steps.filter(({ count }) => count > 0)
    const fields = {
      consumerGroup,
      topic,
      steps: items.join(';'),
      topics: sending.map(({ fields }) => fields.topics).join(';') || null,
      queueIds: sending.map(({ fields }) => fields.queueIds).join(';') || null,
      bname
    }
    const body = Buffer.concat(sending.map(({ body }) => body))
    const call = { body, timeoutMs: options.sendTimeoutMs }
    const response = await instance.caller.request(
      address,
      RequestCode.COMPLETE_MESSAGES,
      fields,
      call
    )
    return response.header.completed
  }
}
