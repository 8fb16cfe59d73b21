import { bean } from '../../json/bean.ts'
import { integer, list, type Of, text } from '../../json/schema.ts'

/** Interval at which gateways and proxies send REPORT_MEMORY, ms. */
export const MEMORY_REPORT_MS = 10_000

/** The memory of a gateway or proxy. */
export const MemoryReport = bean('MemoryReport', {
  /** Its kind and address, such as `mqtt@10.0.0.7:1883`. */
  server: text(),
  /** `process` is the whole process. */
  shares: list(bean('ShareUsage', { share: text(), usedBytes: integer(), limitBytes: integer() }))
})
export type MemoryReport = Of<typeof MemoryReport>
