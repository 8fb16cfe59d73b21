/** Converts V8's block counts into reached text. */
import type { Profiler } from 'node:inspector'
import { codeOf } from './compiled.ts'

/** Reached parts of a text, as ascending offsets: start, end, start, end … */
export type Ranges = readonly number[]

/** Returns the parts whose innermost block was run. */
export function rangesOf(functions: readonly Pick<Profiler.FunctionCoverage, 'ranges'>[]): Ranges {
  const blocks = functions
    .flatMap(({ ranges }) => ranges)
    .sort((a, b) => a.startOffset - b.startOffset || b.endOffset - a.endOffset)
  const reached = Buffer.alloc(Math.max(0, ...blocks.map(block => block.endOffset)) + 1)
  for (const { startOffset, endOffset, count } of blocks)
    reached.fill(count > 0 ? 1 : 0, startOffset, endOffset)
  const ranges: number[] = []
  for (let at = reached.indexOf(1); at !== -1; at = reached.indexOf(1 - (ranges.length % 2), at))
    ranges.push(at)
  return ranges
}

export function includes(ranges: Ranges | undefined, offset: number): boolean {
  return (ranges?.findIndex(at => at > offset) ?? 0) % 2 === 1
}

export interface Line {
  /** Offset of its first word. */
  readonly offset: number
  /** `partly`: a branch within the line was not taken, such as the right side of `??`. */
  readonly reached: 'yes' | 'partly' | 'no'
}

/** Returns the lines of a compiled text that contain code, and whether any run has reached them. */
export function linesOf(text: string, runs: readonly Ranges[]): Line[] {
  const reached = Buffer.alloc(text.length)
  for (const ranges of runs)
    for (let i = 0; i < ranges.length; i += 2)
      reached.fill(1, ranges[i]!, Math.min(ranges[i + 1]!, text.length))
  return [...codeOf(text).matchAll(/[\w"].*/g)].flatMap(({ 0: line, index: offset }) => {
    if (/^(?:import|export \{|export \*|else(?: \{)?$|finally \{$)/.test(line)) return []
    const words = [...line.matchAll(/\w+|"/g)].map(word => reached[offset + word.index] === 1)
    return { offset, reached: !words[0] ? 'no' : words.includes(false) ? 'partly' : 'yes' }
  })
}
