/** Result of `parseLenientJson`. Plain objects have no prototype. */
export type JsonValue = null | boolean | number | string | JsonValue[] | JsonObject | ObjectKeyed
export interface JsonObject {
  [key: string]: JsonValue
}

/** A map whose keys are objects, such as `{{"brokerName":…}:3}`. */
export class ObjectKeyed {
  readonly entries: [key: JsonValue, value: JsonValue][] = []
}

/** Returns undefined if the text is not JSON. */
export function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** Deeper nesting is rejected. No body of the protocol has more than about ten levels. */
export const JSON_DEPTH_MAX = 64

/**
 * Whether an object is nested too deeply. `JSON.stringify` has a limit of its own that depends on
 * the version of Node.js.
 */
export function isTooDeep(value: object): boolean {
  let level = [value]
  for (let depth = 0; depth < JSON_DEPTH_MAX; depth++) {
    level = level.flatMap(item => Object.values(item).filter(isObject))
    if (level.length === 0) return false
  }
  return true
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}
