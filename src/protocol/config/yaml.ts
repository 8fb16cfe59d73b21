import type { Document } from 'yaml'

/** A file is not valid YAML. The message has line and column. */
export class YamlError extends Error {
  override readonly name = 'YamlError'
}

/** Reads YAML. Every scalar stays text, so that a secret key of digits keeps its leading zeros. */
export interface Yaml {
  /** Returns maps, lists and texts; null for an empty file. @throws YamlError */
  read(text: string): unknown
  /** Returns a tree that keeps comments when it is changed. @throws YamlError */
  document(text: string): Document
}

/** Loads the parser when a file needs it; it would add 50 ms to the start of every program. */
export async function loadYaml(): Promise<Yaml> {
  const { parseDocument } = await import('yaml')
  const document = (text: string): Document => {
    // The last of duplicate keys wins, as in RocketMQ.
    const parsed = parseDocument(text, { schema: 'failsafe', uniqueKeys: false })
    const [error] = parsed.errors
    if (error !== undefined) throw new YamlError(firstLine(error))
    return parsed
  }
  return {
    document,
    read(text) {
      const parsed = document(text)
      try {
        return parsed.toJS()
      } catch (error) {
        throw new YamlError(firstLine(error as Error), { cause: error })
      }
    }
  }
}

function firstLine(error: Error): string {
  return error.message.split('\n')[0]!.replace(/:$/, '')
}
