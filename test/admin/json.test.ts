// tier: thorough (runs every command)
import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'
import { command, emitted } from '../../src/admin/cli/command.ts'
import { runMqadmin } from '../../src/admin/index.ts'
import { STORE_COMMANDS } from '../../src/launch/commands/storeCommands.ts'
import { createRealPlatform } from '../../src/platform/index.ts'
import { commandLines } from './commandLines.ts'
import { ALL_COMMANDS } from './examples.ts'

const platform = createRealPlatform()

/** Returns the commands whose examples other tests run, because one broker is not enough. */
function examplesOfOtherTests(): string[] {
  return readdirSync('test', { recursive: true, encoding: 'utf8' })
    .filter(name => name.endsWith('.test.ts'))
    .map(name => readFileSync(`test/${name}`, 'utf8'))
    .flatMap(text => [...text.matchAll(/\b(?:exampleOf\(|runExample\(c, )'(\w+)'/g)])
    .map(([, name]) => name!)
}

/** Matches padding, placeholders, and numbers, times, lists or objects as text. */
const PRINTED =
  /^$|^\s|\s$|^(-|N\/A|null|none|true|false)$|^-?\d+(\.\d+)?(ms)?$|^\d{4}-\d\d-\d\d \d|^\[.*\]$|\w ?[[{]\w+=|success\b|, term \d/
/** Fields whose text is a server's or a user's own, or an id that may consist of digits. */
const VERBATIM =
  /^(auditTrail|check|explainCode) |\.properties\.|\.(uid|\w+When|runtime|put\w+DistributeTime)$/

function printedWords(value: unknown, path: string): string[] {
  if (typeof value === 'string')
    return PRINTED.test(value) && !VERBATIM.test(path) ? [`${path}: ${value}`] : []
  return Object.entries(value ?? {}).flatMap(([key, inner]) =>
    printedWords(inner, `${path}.${key}`)
  )
}

t.test('the examples of the commands succeed, and their JSON has no pieces of text', async t => {
  const { examples, lines, env, close } = await commandLines(t)
  const problems: string[] = []
  for (const words of lines) {
    let [out, err] = ['', '']
    const io = {
      stdout: (text: string) => {
        out += text
      },
      stderr: (text: string) => {
        err += text
      },
      env,
      platform
    }
    const status = await runMqadmin([...words, '--format', 'json'], io, STORE_COMMANDS)
    if (status !== 0 && words[0] !== 'check') problems.push(`${words.join(' ')}: ${err}`)
    else problems.push(...printedWords(JSON.parse(out), `${words[0]} `))
  }
  await close()
  t.strictSame(problems, [])
  const covered = [...examples, ...examplesOfOtherTests()]
  const names = ALL_COMMANDS.map(({ name }) => name)
  t.strictSame(
    names.filter(name => !covered.includes(name)),
    [],
    'add its name to commandLines.ts, or pass it to exampleOf in the test that has what it needs'
  )
})

t.test('results are printed as they come, and completely after a failure', async t => {
  for (const [isEndless, first, all] of [
    [false, '[\n{"n":1,"absent":null}', '[\n{"n":1,"absent":null},\n{"n":2}\n]\n'],
    [true, '{"n":1,"absent":null}\n', '{"n":1,"absent":null}\n{"n":2}\n']
  ] as const) {
    let out = ''
    const failing = command({
      name: 'failing',
      description: '',
      example: '',
      options: {},
      async *run(context) {
        context.note('for people%n')
        yield { n: 1, absent: undefined }
        t.equal(out, first)
        yield* emitted(async emit => {
          emit([{ n: 2 }])
          throw new Error('lost')
        })
      },
      isEndless: () => isEndless,
      text: () => 'text'
    })
    const errors: string[] = []
    const io = {
      stdout: (text: string) => {
        out += text
      },
      stderr: (text: string) => void errors.push(text),
      env: {},
      platform
    }
    t.equal(await runMqadmin(['failing', '--format', 'json'], io, [failing]), 1)
    t.strictSame([out, errors], [all, ['mqadmin failing: lost\n']])
  }
})

t.test('on a terminal, the prompt begins a new line after any output', async t => {
  for (const [isTerminal, text, expected] of [
    [true, 'success', '\n'],
    [true, 'success\n', ''],
    [false, 'success', '']
  ] as const) {
    const [out, err]: [string[], string[]] = [[], []]
    const io = {
      stdout: (part: string) => void out.push(part),
      stderr: (part: string) => void err.push(part),
      env: {},
      platform,
      isTerminal
    }
    const printing = command({
      name: 'printing',
      description: '',
      example: '',
      options: {},
      async *run() {
        yield 1
      },
      text: () => text
    })
    await runMqadmin(['printing'], io, [printing])
    t.strictSame([out.join(''), err.join('')], [text, expected])
  }
})
