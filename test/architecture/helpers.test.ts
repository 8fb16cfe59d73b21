// tier: fast
/** Keeps hand-made copies of shared mechanisms out. src/raft has its own, without promises. */
import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'

const sources = readdirSync('src', { recursive: true, encoding: 'utf8' })
  .filter(path => path.endsWith('.ts') && !path.startsWith('raft/'))
  .map(path => ({ path, text: readFileSync(`src/${path}`, 'utf8') }))

function filesWith(pattern: RegExp): string[] {
  return sources.flatMap(({ path, text }) => (pattern.test(text) ? path : [])).sort()
}

t.test('repeated work with a busy flag is a PeriodicTask', async t => {
  const flag = /#(?:is)?(?:busy|running|looking|working|asking|checking|polling)\b[^\n]*= false/i
  const repeats = filesWith(/(?:clock|term)\.every\(/)
  t.strictSame(
    filesWith(flag).filter(path => repeats.includes(path)),
    // Its flag records whether the service was started.
    ['broker/cluster/registration/registration.ts']
  )
})

t.test('a map that evicts by count is a BoundedMap', async t => {
  const eviction = /\.delete\([^\n]*\.(?:keys|values)\(\)\.next\(\)|\.size >=? [^\n]*\.clear\(\)/
  t.match('pages.delete(pages.keys().next().value)', eviction)
  t.match('offsets.delete(offsets.values().next().value)', eviction)
  t.match('if (names.size >= NAMES_MAX) names.clear()', eviction)
  t.strictSame(filesWith(eviction), [])
})

t.test('a chain of promises is a Mutex', async t => {
  const chain =
    /(#\w+) = this\.\1\s*\.(?:then|catch)\(|\w+ = \w+\.catch\(\(\) => \{\}\)\n\s*(?:return|await) done/
  t.strictSame(filesWith(chain), [])
})

t.test('log deduplication uses LogOnce or LogThrottle', async t => {
  const flag = /(?:#|let )(?:\w*(?:Said|Warned)\w*|(?:said|warned|sayAgain)Ms)\b[^(\n]* = |#said\b/
  t.strictSame(filesWith(flag), [])
})

t.test('features pass the feature level, and do not ask members themselves', async t => {
  t.strictSame(filesWith(/\bCapability\./), ['store/featureLevel.ts'])
})
