import { getProperties } from 'properties-file'
import { ProtocolError } from '../errors.ts'

/**
 * Formats the body of GET_BROKER_CONFIG and GET_NAMESRV_CONFIG: `key=value` lines without escapes,
 * as RocketMQ does.
 */
export function configText(entries: Iterable<readonly [string, string]>): string {
  let text = ''
  for (const [key, value] of entries) text += `${key}=${value}\n`
  return text
}

/** Reads such a body, in its order. Leaves out lines without a `=`. */
export function readConfigText(text: string): Map<string, string> {
  const entries = new Map<string, string>()
  for (const line of text.split(/\r?\n/)) {
    const at = line.indexOf('=')
    if (at > 0) entries.set(line.slice(0, at).trim(), line.slice(at + 1))
  }
  return entries
}

/** Codec of such a body. */
export const ConfigBody = {
  encode: (entries: ReadonlyMap<string, string>): Buffer => Buffer.from(configText(entries)),
  decode: (body: Buffer | null): ReadonlyMap<string, string> => readConfigText(String(body ?? ''))
}

/** Largest request that changes settings. All of a broker's settings together take 30 KB. */
export const SETTINGS_BYTES_MAX = 262_144

/** Codec of a request that changes settings, which servers read as a properties file. */
export const SettingsBody = {
  encode: ConfigBody.encode,
  decode(body: Buffer | null): ReadonlyMap<string, string> {
    if (body !== null && body.length > SETTINGS_BYTES_MAX)
      throw new ProtocolError('LMQ_BAD_BODY', `the settings exceed ${SETTINGS_BYTES_MAX} bytes`)
    // The parser of files keeps line numbers, and would enlarge the client's package.
    return new Map(Object.entries(getProperties(String(body ?? ''))))
  }
}
