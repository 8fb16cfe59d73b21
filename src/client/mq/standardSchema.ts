/** Result of a validation: the schema's output value, or the issues found. */
export type SchemaResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] }

/** A problem that a schema found in a value. */
export interface SchemaIssue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

/**
 * Schema of any library that implements Standard Schema, version 1 (standardschema.dev): Zod,
 * Valibot, ArkType and others.
 */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1
    readonly vendor: string
    /** Checks a value, and may convert it. */
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>
    readonly types?: { readonly input: Input; readonly output: Output } | undefined
  }
}

/** Maximum number of issues listed in an error. */
const ISSUES_SHOWN_MAX = 5

/**
 * Returns the schema's output for a value, as a promise only if the schema is asynchronous. Throws
 * `rejection(problems)` if the value does not match.
 */
export function validateWith<Output>(
  schema: StandardSchema<unknown, Output>,
  value: unknown,
  rejection: (problems: string) => Error
): Output | Promise<Output> {
  const unwrap = (result: SchemaResult<Output>): Output => {
    if (result.issues === undefined) return result.value
    throw rejection(problemsText(result.issues))
  }
  const result = schema['~standard'].validate(value)
  return result instanceof Promise ? result.then(unwrap) : unwrap(result)
}

function problemsText(issues: readonly SchemaIssue[]): string {
  const shown = issues.slice(0, ISSUES_SHOWN_MAX).map(({ message, path = [] }) => {
    const names = path.map(part => String(typeof part === 'object' ? part.key : part))
    return names.length === 0 ? message : `${names.join('.')}: ${message}`
  })
  const more = issues.length - shown.length
  return shown.join('; ') + (more > 0 ? ` (and ${more} more)` : '')
}
