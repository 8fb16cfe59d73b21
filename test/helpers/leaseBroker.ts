import type { ClientInstance } from '../../src/client/parts.ts'
import {
  type BatchAck,
  BatchAckMessageRequestBody,
  RequestCode,
  ResponseCode
} from '../../src/protocol/index.ts'
import { FakeClock } from './fakeClock.ts'
import { RecordingLogger } from './recordingLogger.ts'

/** Returns a handle of broker group `b`. */
export const handleAt = (offset: number, invisibleMs = 60_000, popTime = 1_700_000_000_000) =>
  `${offset} ${popTime} ${invisibleMs} 0 0 b 0 ${offset}`

export interface LeaseRequest {
  readonly code: number
  readonly fields: Record<string, unknown>
  readonly acks: readonly BatchAck[]
  readonly atMs: number
}

/**
 * Records the requests of a `PopLeases`. Like RocketMQ, it responds to each change of an invisible
 * time with a new handle, whose pop time is the number of the request.
 */
export class LeaseBroker {
  readonly clock = new FakeClock()
  readonly logger = new RecordingLogger()
  readonly requests: LeaseRequest[] = []
  /** Runs before each response: it may delay it, or throw. */
  respond: (request: LeaseRequest) => unknown = () => {}
  readonly instance = {
    platform: { clock: this.clock },
    logger: this.logger,
    routes: { refresh: async () => null },
    actingFor() {
      return this
    },
    leader: async () => 'broker:1',
    caller: {
      /** Like RocketMQ, it does not know LedgerMQ's own requests. */
      call: async (_: string, code: number, fields: LeaseRequest['fields']) => {
        this.requests.push({ code, fields, acks: [], atMs: this.clock.monotonicMs() })
        return { code: ResponseCode.REQUEST_CODE_NOT_SUPPORTED }
      },
      request: async (
        _: string,
        code: number,
        fields: LeaseRequest['fields'],
        more: { body: Buffer }
      ) => {
        const isBatch = code === RequestCode.BATCH_ACK_MESSAGE
        const acks = isBatch ? BatchAckMessageRequestBody.decode(more.body).acks : []
        const request = { code, fields, acks, atMs: this.clock.monotonicMs() }
        const popTime = this.requests.push(request)
        await this.respond(request)
        return { header: { popTime, invisibleTime: fields['invisibleTime'], reviveQid: 0 } }
      }
    }
  } as unknown as ClientInstance

  /** Moves the clock in steps, and lets promises settle after each. */
  async pass(ms: number, stepMs = 5_000): Promise<void> {
    for (let passed = 0; passed < ms; passed += stepMs) {
      this.clock.advance(stepMs)
      await new Promise(setImmediate)
    }
  }

  /** Delays all responses until the returned function is called. */
  stall(): () => void {
    let resume = (): void => {}
    const resumed = new Promise<void>(resolve => {
      resume = resolve
    })
    this.respond = () => resumed
    return resume
  }
}
