/** Kept apart from `broker/helpers.ts`, which starts tap, so that test programs can import it. */
import { createRealPlatform } from '../../src/platform/index.ts'

export const platform = createRealPlatform()

/** Slow machines elect and deliver late; nothing waits for so long when all is well. */
export const TIMEOUT_MS = 30_000
