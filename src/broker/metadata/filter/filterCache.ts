import type { Logger } from '../../../platform/index.ts'
import { EXPRESSION_CHARACTERS_MAX, FilterSyntaxError } from './parser.ts'
import { SqlFilter } from './sqlFilter.ts'

const EXPRESSIONS_MAX = 1_000
const KEPT_CHARACTERS_MAX = 262_144

/**
 * Caches compiled expressions, errors included: members of a group send the same one with each
 * heartbeat, and share its filter.
 */
export class FilterCache {
  readonly #logger: Logger
  /** In order of use, the latest last. */
  readonly #kept = new Map<string, SqlFilter | FilterSyntaxError>()
  #characters = 0

  constructor(logger: Logger) {
    this.#logger = logger
  }

  /** Compiles a SQL92 expression. Never throws. */
  compile(expression: string): SqlFilter | FilterSyntaxError {
    const known = this.#kept.get(expression)
    if (known !== undefined) {
      this.#kept.delete(expression)
      this.#kept.set(expression, known)
      return known
    }
    const made = this.#make(expression)
    // An expression that is too long would only displace the others.
    if (expression.length > EXPRESSION_CHARACTERS_MAX) return made
    this.#kept.set(expression, made)
    this.#characters += expression.length
    for (const oldest of this.#kept.keys()) {
      if (this.#kept.size <= EXPRESSIONS_MAX && this.#characters <= KEPT_CHARACTERS_MAX) break
      this.#kept.delete(oldest)
      this.#characters -= oldest.length
    }
    return made
  }

  #make(expression: string): SqlFilter | FilterSyntaxError {
    try {
      return new SqlFilter(expression)
    } catch (error) {
      if (!(error instanceof FilterSyntaxError)) throw error
      this.#logger.warn('LMQ3054: Filter expression rejected', {
        expression: expression.slice(0, 200),
        reason: error.message
      })
      return error
    }
  }
}
