// tier: thorough (analyses over a hundred scripts); needs: shellcheck, git
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import t from 'tap'
import { needs } from '../helpers/needs.ts'

t.test('ShellCheck has no remark on any script', needs('shellcheck'), async t => {
  const files = String(execFileSync('git', ['ls-files', '-z', '-co', '--exclude-standard']))
    .split('\0')
    .filter(path => existsSync(path) && /\.sh$|(^|\/)[^./]+$/.test(path))
  const texts = new Map(files.map(path => [path, readFileSync(path, 'utf8')]))
  const hasShebang = (path: string): boolean => /^#!.*\b(ba)?sh\n/.test(texts.get(path)!)
  const scripts = files.filter(path => path.endsWith('.sh') || hasShebang(path))
  // A file that another one includes is checked there, where its variables are known.
  const included = new Set(
    scripts.flatMap(path => texts.get(path)!.match(/(?<=shellcheck source=)\S+/g) ?? [])
  )
  const checked = scripts.filter(path => hasShebang(path) || !included.has(path))
  t.ok(checked.length > 30, 'the scripts were found')
  const options = ['--external-sources', '--check-sourced', '--format=gcc']
  const { status, stdout } = spawnSync('shellcheck', [...options, ...checked], { encoding: 'utf8' })
  t.strictSame({ status, remarks: [...new Set(stdout.split('\n'))] }, { status: 0, remarks: [''] })
})
