/** Parsers with one fault each, with which fuzzParsers.test.ts checks the fuzzer. */
import process from 'node:process'
import { MIB, type Parser, textParser } from './parser.ts'

const kept: Buffer[] = []

function faulty(name: string, fault: () => unknown): Parser {
  // Only some inputs have the fault, so a wrong seed in the report would not replay it.
  const parse = (text: string): unknown => (text.length % 7 === 3 ? fault() : true)
  return textParser({ name, bytesMax: 100, texts: ['sample'], parse, handled: [RangeError] })
}

export const parsers: readonly Parser[] = [
  faulty('rejects', () => Buffer.alloc(0).readUInt8()),
  faulty('throws', () => JSON.parse('{')),
  faulty('stalls', () => {
    const before = process.cpuUsage()
    for (let used = 0; used < 120_000; ) {
      const { user, system } = process.cpuUsage(before)
      used = user + system
    }
  }),
  faulty('allocates', () => {
    // The pages stay untouched, so the test needs no real memory.
    for (let n = 0; n < 6; n++) kept.push(Buffer.allocUnsafeSlow(100 * MIB))
  }),
  faulty('dies', () => process.kill(process.pid, 'SIGKILL')),
  faulty('never-settles', () => new Promise(() => {}))
]
