/** Reads the share of some code from a CPU profile of V8. */

interface ProfileNode {
  readonly id: number
  readonly callFrame: { readonly functionName: string; readonly url: string }
  readonly children?: readonly number[]
}

/** The content of a `.cpuprofile` file. Times are in µs of the monotonic clock. */
export interface CpuProfile {
  readonly nodes: readonly ProfileNode[]
  readonly startTime: number
  readonly samples: readonly number[]
  readonly timeDeltas: readonly number[]
}

export interface Share {
  /** Samples in which the thread was not idle. */
  readonly busy: number
  /** Samples in the code or its callees, by the outermost function of that code. */
  readonly byFunction: ReadonlyMap<string, number>
}

/**
 * Counts the samples since `sinceMicros` in files that match `code`. It counts samples, not their
 * durations, so time in which other processes ran does not count.
 */
export function shareOf(profile: CpuProfile, code: RegExp, sinceMicros: number): Share {
  const nodes = new Map(profile.nodes.map(node => [node.id, node]))
  const outermost = new Map<number, string>()
  const visit = ({ id, callFrame, children = [] }: ProfileNode, outer?: string): void => {
    const name = outer ?? (code.test(callFrame.url) ? callFrame.functionName : undefined)
    if (name !== undefined) outermost.set(id, name)
    for (const child of children) visit(nodes.get(child)!, name)
  }
  visit(profile.nodes[0]!)
  const byFunction = new Map<string, number>()
  let busy = 0
  let atMicros = profile.startTime
  for (const [at, id] of profile.samples.entries()) {
    atMicros += profile.timeDeltas[at]!
    if (atMicros < sinceMicros || nodes.get(id)!.callFrame.functionName === '(idle)') continue
    busy += 1
    const name = outermost.get(id)
    if (name !== undefined) byFunction.set(name, (byFunction.get(name) ?? 0) + 1)
  }
  return { busy, byFunction }
}
