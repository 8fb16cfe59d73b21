/**
 * Lists the files that a leader runs for a plain send and a plain pull, with the calls for each
 * request. `--functions` lists their functions too. `--rare` adds those that ran for few requests,
 * such as checkpoints; on a busy machine, periodic work is among them.
 *
 *   node build/test/programs/corePath/main.js [--functions] [--rare]
 */
import process from 'node:process'
import { featureOf } from '../../architecture/features.ts'
import { filesOf, measure, REQUESTS } from './measure.ts'

const each = (count: number): string => (count / REQUESTS).toFixed(2).padStart(7)

for (const [load, calls] of Object.entries(await measure())) {
  const files = filesOf(calls, process.argv.includes('--rare') ? 1 : undefined)
  for (const file of files) {
    const own = [...calls].filter(([name]) => name.startsWith(`${file} `))
    const total = own.reduce((sum, [, count]) => sum + count, 0)
    console.log(`${each(total)} ${file}${featureOf(file) === null ? '' : '  FEATURE'}`)
    if (!process.argv.includes('--functions')) continue
    for (const [name, count] of own) console.log(`${each(count)}     ${name.slice(file.length)}`)
  }
  const ofFeatures = files.filter(file => featureOf(file) !== null).length
  console.log(`${load}: ${files.length} files, ${ofFeatures} of features\n`)
}
