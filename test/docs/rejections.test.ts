// tier: fast
/** Keeps docs/reference/rejections.md true: whatever it names exists. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import t from 'tap'
import { logCodes } from '../../src/admin/codes/index.ts'
import { conditions } from '../../src/broker/admin/conditions/index.ts'

/** Critical conditions that reject nothing. */
const WITHOUT_REJECTION = ['stateDamaged', 'backlogAtRisk', 'protocolUnserved']

const read = (path: string): string => readFileSync(path, 'utf8')
const page = read('docs/reference/rejections.md')
const commands = read('docs/reference/commands.md')
const source = readdirSync('src', { recursive: true, encoding: 'utf8' })
  .filter(path => path.endsWith('.ts') && !path.startsWith('admin/codes/'))
  .map(path => read(`src/${path}`).replaceAll(/^ *(?:\/\*[\s\S]*?\*\/|\/\/.*)\n/gm, ''))
  .join('')
/** The cells of each row, without the table's head and the headings in it. */
const rows = page
  .split('\n')
  .filter(line => line.startsWith('| ') && !line.endsWith('| | |'))
  .slice(1)
  .map(line => line.slice(1, -1).split('|'))

function codeIn(cells: readonly string[]): string[] {
  return cells.flatMap(cell => Array.from(cell.matchAll(/`([^`]+)`/g), ([, code]) => code!))
}

const named = codeIn(rows.flatMap(cells => cells.slice(1, -1)))

t.test('each row has a client’s view, a reason, a scope, a remedy and a test', async t => {
  t.ok(rows.length > 50, 'the rows were found')
  const isFilled = (cell: string, at: number): boolean => at === 3 || cell.trim() !== ''
  t.strictSame(
    rows.filter(cells => cells.length !== 6 || !cells.every(isFilled)),
    []
  )
})

t.test('each error text is in the code', async t => {
  const parts = codeIn(rows.map(([error]) => error!)).flatMap(text => text.split('…'))
  t.strictSame(
    parts.filter(part => !source.includes(part.trim())),
    []
  )
})

t.test('each log code, condition, setting and limit exists', async t => {
  const names = named.flatMap(code => /^[a-z]+[A-Z]\w*(?=$|=)|^ledgermq_\w+$/.exec(code) ?? [])
  t.strictSame(
    names.filter(name => !RegExp(`['\`]${name}['\`]|\\b${name}: `).test(source)),
    []
  )
  t.strictSame(
    page.match(/LMQ\d{4}/g)!.filter(code => !(code in logCodes)),
    []
  )
})

t.test('each command exists, with its options', async t => {
  const unknown = named.filter(code => {
    const [program, name, ...words] = code.split(' ')
    if (program !== 'mqadmin') return false
    const section = commands.split('\n### ').find(each => each.startsWith(`${name}\n`))
    const options = words.filter(word => word.startsWith('-'))
    return section === undefined || !options.every(option => section.includes(`\`${option}`))
  })
  t.strictSame(unknown, [])
})

t.test('each row names a test that exists', async t => {
  const missing = rows
    .flatMap(cells => cells.at(-1)!.split('; '))
    .filter(cell => {
      const [, file = 'broker/rejections', title] = /^ *(?:`(.+?)` )?"(.+)" *$/.exec(cell) ?? []
      const path = file.endsWith('.ts') ? `test/${file}` : `test/${file}.test.ts`
      return title === undefined || !existsSync(path) || !read(path).includes(title)
    })
  t.strictSame(missing, [])
})

t.test('each critical condition has a row, unless it rejects nothing', async t => {
  const critical = conditions.filter(({ severity }) => severity === 'critical')
  t.strictSame(
    critical
      .map(({ name }) => name)
      .filter(name => ![...named, ...WITHOUT_REJECTION].includes(name)),
    []
  )
})
