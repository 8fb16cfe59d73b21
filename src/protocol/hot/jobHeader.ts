import { readInt, readLong } from './decimal.ts'
import { names } from './names.ts'
import { SendHeader } from './sendHeader.ts'

/** Header of SEND_JOB: that of a send, and the options of a job. Absent ones are null. */
export class JobHeader extends SendHeader {
  priority: number | null = null
  deduplicationKey: string | null = null
  /** Deduplication window, ms. */
  withinMs: number | null = null

  override reset(): void {
    super.reset()
    this.priority = null
    this.deduplicationKey = null
    this.withinMs = null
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
      case 'lookUpOnly':
        return false
      default:
        return super.setField(keySource, keyAt, keyBytes, bytes, at, length)
    }
  }
}
