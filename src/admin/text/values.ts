/** Converts the responses of servers to results. */
import { diffOf, type OffsetWrapper } from '../../protocol/index.ts'
import { format, textOf } from './format.ts'

/** Key of the response behind a result, for text that repeats it verbatim. JSON omits symbols. */
export const SOURCE = Symbol('source')

const NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?(E-?\d+)?$/i
/** Properties that are texts even if they look like numbers. */
const TEXT_KEY = /(name|dLegerGroup|selfId|when|secret|password|accessKey)$/i

/** Returns null for 0 and -1, by which servers report that there is no such time. */
export function timeOrNull(wallMs: number): number | null {
  return wallMs > 0 ? wallMs : null
}

/** Returns a group's progress in a queue. `diff` counts the messages that it has not consumed. */
export function progressValue(offset: OffsetWrapper) {
  const { brokerOffset, consumerOffset, lastTimestamp } = offset
  const diff = diffOf(offset)
  return { brokerOffset, consumerOffset, diff, lastTimestamp: timeOrNull(lastTimestamp) }
}

export type Properties = Record<string, string | number | boolean | number[] | null>

/** Types settings and statistics, which servers send as texts. Rates are lists of numbers. */
export function propertiesValue(properties: Iterable<readonly [string, string]>): Properties {
  return Object.fromEntries(Array.from(properties, ([key, text]) => [key, typed(key, text)]))
}

/** Returns the properties of a server next to `about`, with their texts. */
export function serverValue<T>(about: T, texts: Iterable<readonly [string, string]>) {
  return Object.assign(propertiesValue(texts), about, { [SOURCE]: texts })
}

/** Formats the settings of a broker or name server. */
export function settingsText(texts: Iterable<readonly [string, string]>): string {
  return textOf(texts, entry => format('%-50s=  %s%n', ...entry))
}

function typed(key: string, text: string): Properties[string] {
  if (text === '' || text === 'null') return null
  if (TEXT_KEY.test(key)) return text
  if (key.endsWith('Tps')) return text.trim().split(/\s+/).map(Number)
  if (text === 'true' || text === 'false') return text === 'true'
  return NUMBER.test(text) ? Number(text) : text
}
