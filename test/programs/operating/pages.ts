/** The command lines of the operating guides, as a reader would copy them. */
import { readFileSync } from 'node:fs'

/** Values of the documents' examples and placeholders, with those that replace them. */
export type Values = Readonly<Record<string, string>>

const FENCE = /^ *```\w*\n([\s\S]*?)^ *```$/gm

/** A page of docs/operating, which records the code that was taken from it. */
export class Page {
  readonly name: string
  readonly #blocks: string[]
  readonly #spans: string[]
  readonly #taken: string[] = []

  constructor(name: string) {
    this.name = name
    const text = readFileSync(`docs/operating/${name}.md`, 'utf8')
    this.#blocks = [...text.matchAll(FENCE)].map(([, code]) => code!.replace(/^ +/gm, ''))
    const prose = text.replace(FENCE, '')
    this.#spans = [...prose.matchAll(/`([^`]+)`|^ {4,}(bin\/.*)$/gm)].map(([, a, b]) => a ?? b!)
  }

  /** Returns the first code block that contains a text. */
  block(containing: string, values: Values = {}): string {
    return this.#take(this.#blocks, containing, values)
  }

  /** Returns the first line of a code block, or else the first inline code, that contains a text. */
  line(containing: string, values: Values = {}): string {
    const lines = this.#blocks.flatMap(block => block.split('\n'))
    return this.#take([...lines, ...this.#spans], containing, values)
  }

  /** Returns the `mqadmin` commands of the code blocks that were not taken. */
  untaken(): string[] {
    const commands = this.#blocks.join('').matchAll(/\bmqadmin [^#\n]*[^#\s]/g)
    return [...commands].flat().filter(line => !this.#taken.some(code => code.includes(line)))
  }

  #take(candidates: readonly string[], containing: string, values: Values): string {
    const code = candidates.find(each => each.includes(containing))
    if (code === undefined) throw new Error(`${this.name}.md has no code with "${containing}"`)
    this.#taken.push(code)
    return Object.entries({ ...values, ...EXAMPLES }).reduce(
      (text, [example, value]) => text.replaceAll(example, value),
      code
    )
  }
}

/** Some pages use the cluster of scripts/fast-try.sh as their example. */
const EXAMPLES: Values = {
  RaftCluster: 'DefaultCluster',
  '<clusterName>': 'DefaultCluster',
  '<cluster>': 'DefaultCluster',
  '127.0.0.1:9876': '10.0.0.12:9876',
  '<nameServer>': '10.0.0.12:9876',
  'bin/mqadmin': 'mqadmin'
}
