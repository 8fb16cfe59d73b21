import { readInt, readLong } from './decimal.ts'
import { names } from './names.ts'
import { SendHeader } from './sendHeader.ts'

/**
 * Header of SEND_JOB and SEND_UNIQUE: that of a send, and a job's options. Absent ones are null.
 */
export class JobHeader extends SendHeader {
  priority: number | null = null
  deduplicationKey: string | null = null
  /** Deduplication window, ms. */
  withinMs: number | null = null
  mode: string | null = null

  override reset(): void {
    super.reset()
    this.priority = null
    this.deduplicationKey = null
    this.withinMs = null
    this.mode = null
  }

  override setField(
    keySource: Buffer,
    keyAt: number,
    keyBytes: number,
    bytes: Buffer,
    at: number,
    length: number
  ): boolean {
    switch (keyBytes === 1 ? '' : names.text(keySource, keyAt, keyBytes)) {
      case 'priority':
        this.priority = readInt(bytes, at, length)
        return !Number.isNaN(this.priority)
      case 'deduplicationKey':
        this.deduplicationKey = bytes.toString('utf8', at, at + length)
        return true
      case 'withinMs':
        this.withinMs = readLong(bytes, at, length)
        return !Number.isNaN(this.withinMs)
      case 'mode':
        this.mode = names.text(bytes, at, length)
        return true
      case 'lookUpOnly':
        return false
      default:
        return super.setField(keySource, keyAt, keyBytes, bytes, at, length)
    }
  }
}
