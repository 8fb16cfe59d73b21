// tier: fast
/** Every WARN and ERROR line begins with a code of src/admin/codes. */
import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'
import { logCodes } from '../../src/admin/codes/index.ts'
import { conditions } from '../../src/broker/admin/conditions/index.ts'

const TABLES = 'admin/codes/'
/** A string literal that begins with a code. */
const CODED = /['"`]LMQ\d{4}: /
/** Calls of a logger, and of the Raft core's `report`. `context.warn` is mqadmin's stderr. */
const LOG_CALL =
  /(?<!\b(?:context|console))\.warn\(|(?:log|logger|target)\??\.error\(|(?:log|logger)\[level\]\(|(?:report|#line)\((?=(?:name,)?\s*'(?:warn|error)')/gi
/** Calls whose message is built elsewhere, with the reason why it has a code. */
const RELAYS: Readonly<Record<string, RegExp>> = {
  // Each condition has a code.
  'broker/admin/conditions/watch.ts': /^line\b/,
  // The calls of `report` in the Raft core are checked.
  'raft/node/effects.ts': /^`\$\{line\}/,
  // It passes on the lines of its callers.
  'platform/logging/recentWarnings.ts': /^line\b/,
  // Each of `keyWarnings` is built with a code.
  'broker/config/report.ts': /^warning\b/,
  // Each of `NamesrvConfig.warnings` is built with a code.
  'namesrv/nameServer.ts': /^warning$/
}

/** Code without comments, by path below src. */
const all = readdirSync('src', { recursive: true, encoding: 'utf8' })
  .filter(path => path.endsWith('.ts'))
  .map(path => ({
    path,
    text: readFileSync(`src/${path}`, 'utf8').replaceAll(/^ *(?:\/\*[\s\S]*?\*\/|\/\/.*)\n/gm, '')
  }))
const sources = all.filter(({ path }) => !path.startsWith(TABLES))
type Source = (typeof sources)[number]

/** Returns the arguments of the call whose opening parenthesis is before `start`. */
function argumentsAt(text: string, start: number): string {
  const tokens = /'(?:\\.|[^'\n])*'|"[^"\n]*"|`[^`]*`|[()]/g
  tokens.lastIndex = start
  for (let depth = 1; depth > 0; ) {
    const [token = ')'] = tokens.exec(text) ?? []
    if (token === '(') depth++
    if (token === ')') depth--
  }
  return text.slice(start, tokens.lastIndex - 1)
}

/** Returns the calls that match `pattern` and whose message, at `position`, has no code. */
function uncodedCalls(pattern: RegExp, among: readonly Source[], position = 0): string[] {
  return among.flatMap(source =>
    [...source.text.matchAll(pattern)].flatMap(({ 0: call, index }) => {
      const given = argumentsAt(source.text, index + call.length)
      // A declaration, not a call.
      if (/^\s*\w+\??: /.test(given) || CODED.test(given)) return []
      if (RELAYS[source.path]?.test(given)) return []
      const argument = `^\\s*(?:'(?:warn|error)',\\s*)?(?:[^,]+,\\s*){${position}}(\\w+)(?:\\[\\w+\\])?(?:,|$)`
      const variable = RegExp(argument).exec(given)?.[1]
      const traced = variable === undefined ? null : trace(variable, source, index)
      return traced ?? `src/${source.path}: ${call}${given.trim().slice(0, 60)}`
    })
  )
}

/**
 * Follows a message variable to its nearest declaration. A constant must contain a code. A
 * parameter makes its function a wrapper, whose calls are checked in turn. Returns null otherwise.
 */
function trace(variable: string, source: Source, at: number): string[] | null {
  const constant = `^( *)const ${variable}\\b.*(?:\\n\\1 .*)*`
  const parameter = `(#?\\w+)(?: =|:)? ?\\(([^()]*,)?\\s*${variable}\\b[^()]*\\)(?:: [^\\n=]+)? (?:=>|\\{)`
  const declarations = source.text.slice(0, at).matchAll(RegExp(`${constant}|${parameter}`, 'gm'))
  const [declaration = '', , wrapper, before = ''] =
    [...declarations].findLast(([, , name]) => name !== 'if') ?? []
  if (wrapper === undefined) return CODED.test(declaration) ? [] : null
  // LOG_CALL matches the calls of these.
  if (wrapper === 'warn' || wrapper === 'error') return []
  const position = before.split(',').length - 1
  if (
    wrapper.startsWith('#') ||
    !RegExp(`^(?:  |export function )${wrapper}\\(`, 'm').test(source.text)
  )
    return uncodedCalls(RegExp(`(?<![\\w#])${wrapper}\\(`, 'g'), [source], position)
  // Other classes may have a method of the same name. Its calls have fewer arguments.
  const calls = RegExp(`(?<![\\w#])${wrapper}\\((?=(?:[^,()]+,){${position}})`, 'g')
  const module = `${source.path.split('/')[0]}/`
  return uncodedCalls(
    calls,
    sources.filter(({ path }) => path.startsWith(module)),
    position
  )
}

t.test('every WARN and ERROR message begins with a code', async t => {
  t.ok(sources.flatMap(({ text }) => text.match(LOG_CALL) ?? []).length > 200, 'calls were found')
  t.strictSame(uncodedCalls(LOG_CALL, sources), [])
})

t.test('each code that is logged is in the table, and each entry is used', async t => {
  const used = new Set(
    sources.flatMap(({ text }) => Array.from(text.matchAll(/['"`](LMQ\d{4})\b/g), ([, c]) => c!))
  )
  const unlisted = [...used].filter(code => !(code in logCodes))
  t.strictSame(unlisted, [], 'codes that src/admin/codes lacks')
  const unused = Object.keys(logCodes).filter(code => !used.has(code))
  t.strictSame(unused, [], 'entries that nothing logs')
})

t.test('each code is defined once, with a summary and a remedy', async t => {
  const defined = all
    .filter(({ path }) => path.startsWith(TABLES))
    .flatMap(({ text }) => text.match(/^ {2}LMQ\d{4}(?=:)/gm) ?? [])
  t.equal(defined.length, Object.keys(logCodes).length)
  const incomplete = Object.entries(logCodes).filter(([, e]) => e.summary === '' || e.remedy === '')
  t.strictSame(incomplete, [])
})

t.test('a code is logged at the level that the table states', async t => {
  const calls = /(?:\.|report\(\s*')(warn|error)(?:\(|',)\s*['"`](LMQ\d{4}): /g
  const wrong = sources.flatMap(({ path, text }) =>
    [...text.matchAll(calls)].flatMap(([, level, code]) =>
      logCodes[code as keyof typeof logCodes]?.level === level ? [] : `${path}: ${level} ${code}`
    )
  )
  t.strictSame(wrong, [])
})

t.test('each condition has its own code, at the level of its severity', async t => {
  t.equal(new Set(conditions.map(({ code }) => code)).size, conditions.length)
  for (const { name, code, severity } of conditions) {
    t.match(code, /^LMQ4\d{3}$/, name)
    t.equal(logCodes[code]?.level, severity === 'critical' ? 'error' : 'warn', name)
  }
})
