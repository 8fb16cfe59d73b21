/**
 * Plots the output of `npm run bench -- --json FILE`: throughput against latency, and CPU time per
 * message by process.
 *
 *   node build/bench/report/plots.js FILE [DIRECTORY]
 *
 * Writes one SVG per chart, and a page with all of them, to the directory (default: FILE with
 * `-plots` instead of its extension).
 */
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import process from 'node:process'
import { chartsOf } from './charts.ts'
import type { Saved } from './results.ts'

const [file, directory] = process.argv.slice(2)
if (file === undefined) {
  console.error(
    'node build/bench/report/plots.js FILE [DIRECTORY]: FILE is what "npm run bench" wrote with --json.'
  )
  process.exit(2)
}
const into = directory ?? `${file.replace(/\.json$/, '')}-plots`
const result = JSON.parse(await readFile(file, 'utf8')) as Partial<Saved>
if (result.rows === undefined || result.cases === undefined) {
  console.error(`${file} has no rows: give a file that a run without --guard wrote.`)
  process.exit(2)
}
const charts = chartsOf(result as Saved)
await mkdir(into, { recursive: true })
for (const { name, svg } of charts) await writeFile(join(into, `${name}.svg`), svg)
const page = `<!doctype html>
<meta charset="utf-8">
<title>LedgerMQ: benchmarks</title>
${charts.map(({ svg }) => svg).join('\n')}
`
await writeFile(join(into, 'index.html'), page)
console.log(`${charts.length} plots in ${into}`)
