// tier: fast
import { Script } from 'node:vm'
import t from 'tap'
import { modulesIn } from './compiled.ts'
import { filesWith, MEASURED, MUTATED, TESTS } from './measure.ts'
import { mutated, mutationsOf } from './mutations.ts'
import { includes, linesOf, rangesOf } from './ranges.ts'

const TEXT = `const LIMIT = Math.max(1, 2);
async function f(file, a, b) {
    // a < b
    if (a < b && g(')'))
        await file.sync('a > b');
    file.end = a ?? b - 1;
    return h(a,
        g(b));
}
`

const block = (from: string, count: number) => {
  const startOffset = TEXT.indexOf(from)
  return { startOffset, endOffset: startOffset + from.length, count }
}

t.test('text is reached if its innermost block was run', async t => {
  const body = TEXT.slice(TEXT.indexOf('async'), -1)
  const inner = [block(body, 3), block("await file.sync('a > b');", 0), block('?? b - 1', 0)]
  const ranges = rangesOf([{ ranges: inner }, { ranges: [block(TEXT, 1)] }])
  const isReached = (word: string): boolean => includes(ranges, TEXT.indexOf(word))
  t.strictSame(['const', 'if', 'await', 'file.end'].map(isReached), [true, true, false, true])
  t.notOk(includes(ranges, TEXT.length))
  t.notOk(includes(undefined, 0))
  const reached = (...runs: (readonly number[])[]) => linesOf(TEXT, runs).map(l => l.reached)
  t.strictSame(reached(ranges), ['yes', 'yes', 'yes', 'no', 'partly', 'yes', 'yes'])
  t.strictSame(new Set(reached(ranges, [0, TEXT.length])), new Set(['yes']))
  t.strictSame(new Set(reached()), new Set(['no']))
})

t.test('mutations change code in functions, and neither comments nor strings', async t => {
  const mutations = mutationsOf('a.ts', TEXT)
  t.strictSame(
    mutations.map(({ from, to }) => [from, to]),
    [
      [' < ', ' <= '],
      [' && ', ' || '],
      [' - 1', ''],
      ["await file.sync('a > b');", ';'],
      ['file.end = a ?? b - 1;', ';'],
      ["if (a < b && g(')'))", "if (!(a < b && g(')')))"]
    ]
  )
  for (const mutation of mutations) t.doesNotThrow(() => new Script(mutated(TEXT, mutation)))
})

t.test('a mutation keeps its id when other lines change', async t => {
  const ids = (text: string): string[] => mutationsOf('a.ts', text).map(({ id }) => id)
  t.strictSame(ids(`const other = 1;\n${TEXT}`), ids(TEXT))
  t.equal(new Set(ids(TEXT + TEXT)).size, 2 * ids(TEXT).length)
})

t.test('each measured test and each mutated source is still at its path', async t => {
  t.doesNotThrow(() => filesWith(TESTS))
  t.throws(() => filesWith(['test/raft', 'test/moved']), /No test file begins with test\/moved/)
  const sources = modulesIn(MEASURED).map(({ source }) => source)
  t.strictSame(
    MUTATED.filter(prefix => !sources.some(source => source.startsWith(prefix))),
    []
  )
})
