import { measureJson } from './limits.ts'

/** Result of `parseLenientJson`. Plain objects have no prototype. */
export type JsonValue = null | boolean | number | string | JsonValue[] | JsonObject | ObjectKeyed
export interface JsonObject {
  [key: string]: JsonValue
}

/** A map whose keys are objects, such as `{{"brokerName":…}:3}`. */
export class ObjectKeyed {
  readonly entries: [key: JsonValue, value: JsonValue][] = []
}

/** Returns undefined if the text is not JSON, or exceeds the default limits. */
export function tryParseJson(text: string): unknown {
  try {
    measureJson(text)
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
