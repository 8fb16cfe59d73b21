import { jsonValues, ValueMap } from './valueMap.ts'

/**
 * The log position to which each lite group was last reset, with its parent topic. The group starts
 * there in lite topics that it subscribes to later. Storing an offset in each of them instead would
 * count their messages as its lag, and keep them from expiring.
 */
export const LITE_STARTS = new ValueMap(
  'liteStarts',
  jsonValues<readonly [parent: string, position: number]>()
)
