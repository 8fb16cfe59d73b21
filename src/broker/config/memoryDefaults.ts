import { bufferLimit, type Logger, type Platform, withMemoryBudget } from '../../platform/index.ts'
import type { ConfigValues } from './table.ts'

/** The settings whose defaults follow the memory budget, with their buffers and shares. */
const SIZES = [
  ['tailCacheBytes', 'tailCache', 'log'],
  ['forwardHoldMaxBytes', 'heldRequests', 'input'],
  ['tieredStoreCacheBytes', 'tieredCache', 'caches']
] as const

/** Returns the defaults for a broker that is opened on this platform. */
export function memoryDefaults(platform: Platform): Partial<ConfigValues> {
  const { memory } = withMemoryBudget(platform, 'broker')
  return Object.fromEntries(SIZES.map(([key, buffer]) => [key, bufferLimit(memory, buffer)]))
}

/** Logs the settings that exceed both their default and half of their share. They still apply. */
export function reportOversized(values: ConfigValues, { memory }: Platform, logger: Logger): void {
  for (const [key, buffer, share] of SIZES) {
    const halfBytes = Math.floor(memory.shares[share].limitBytes / 2)
    const bytesMax = Math.max(bufferLimit(memory, buffer), halfBytes)
    if (values[key] > bytesMax)
      logger.warn(
        `LMQ3640: ${key} = ${values[key]} does not fit the memory budget: remove the setting, or add memory`,
        { bytesMax }
      )
  }
}
