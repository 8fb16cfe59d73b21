// tier: fast
/** Keeps all that is known about a client in the table of src/protocol/abilities.ts. */
import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'

const LANGUAGE = String.raw`\b\w*[lL]anguage\b`
const COMPARISON = new RegExp(
  [
    String.raw`${LANGUAGE}\)? [!=]== `,
    String.raw`[!=]== [\w.?]*${LANGUAGE}`,
    String.raw`(switch |\.(includes|has|test))\([\w.?]*${LANGUAGE}\)`,
    String.raw`LanguageCode\.[A-Z]`,
    '[!=]== OWN_LANGUAGE'
  ].join('|')
)
/** The table, the codec of the field, and the console, whose language is that of its viewer. */
const EXEMPT =
  /^(protocol\/(abilities|frames\/(command|languageCodes)|hot\/scanJson)\.ts|dashboard\/(texts|views)\/)/

t.test('no language is compared outside of the table', async t => {
  for (const sample of [
    "language === 'JAVA'",
    'x !== request.language',
    'switch (userAgent?.language) {',
    'CLIENTS.includes(request.language)',
    'NAMES.test(language)',
    '[LanguageCode.GO]'
  ])
    t.match(sample, COMPARISON)
  const comparing = readdirSync('src', { recursive: true, encoding: 'utf8' })
    .filter(name => name.endsWith('.ts') && !EXEMPT.test(name))
    .filter(name => COMPARISON.test(readFileSync(`src/${name}`, 'utf8')))
  t.strictSame(comparing, [])
})
