import { CommandError } from '../cli/errors.ts'

/** Maximum number of problems that an error lists. */
const LISTED_MAX = 50

/** A cluster file is invalid, or cannot be applied. Nothing was changed. */
export class ClusterFileError extends CommandError {
  /** One sentence for each problem, and a last one for those beyond the limit. */
  readonly problems: readonly string[]

  constructor(problems: readonly string[], options?: ErrorOptions) {
    super(problems.length === 1 ? problems[0] : `the file has ${problems.length} problems`, options)
    const more = problems.length - LISTED_MAX
    this.problems = more > 0 ? [...problems.slice(0, LISTED_MAX), `and ${more} more`] : problems
  }
}

/** @throws ClusterFileError unless the list is empty. */
export function assertNoProblems(problems: readonly string[]): void {
  if (problems.length > 0) throw new ClusterFileError([...new Set(problems)])
}
