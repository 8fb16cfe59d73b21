/** Generates the tables in docs/operating/failover.md from the recorded figures. */
import { readFileSync, writeFileSync } from 'node:fs'
import { table } from '../../../docs/markdown.ts'
import { generatedPage } from '../results.ts'
import { CLIENTS, KINDS, topicOf } from './clients.ts'
import { FAULTS } from './faults.ts'
import type { Cells } from './measure.ts'

export const FAILOVER_PAGE = 'docs/operating/failover.md'
/** The recorded figures, by the name of their section in that page. */
const FILES = {
  plain: 'test/programs/interop/results/faults.json',
  production: 'test/programs/interop/results/productionFaults.json',
  restarts: 'test/programs/interop/results/restartFaults.json'
}
type Setup = keyof typeof FILES

type Cell = [sent: number, failed: number, lost: number, duplicated: number, pauseMs: number]

/** Returns the cells by fault and topic. */
function recorded(setup: Setup): Record<string, Record<string, Cell>> {
  return JSON.parse(readFileSync(FILES[setup], 'utf8'))
}

/** Stores the cells of a run, and rewrites the page. All other cells are kept. */
export function recordCells(setup: Setup, fault: string, cells: Cells): void {
  const all = recorded(setup)
  for (const [topic, { sent, failed, lost, duplicated, ...times }] of Object.entries(cells)) {
    const pauseMs = Math.max(times.deliveryMs, times.silenceMs)
    all[fault] = { ...all[fault], [topic]: [sent, failed, lost, duplicated, pauseMs] }
  }
  const oneLine = (cell: string): string => `[${JSON.parse(cell).join(', ')}]`
  writeFileSync(FILES[setup], `${JSON.stringify(all, null, 2).replace(/\[[^\]]*\]/g, oneLine)}\n`)
  writeFileSync(FAILOVER_PAGE, failoverPage())
}

export function failoverPage(): string {
  return generatedPage(FAILOVER_PAGE, setup => tableOf(setup as Setup))
}

function tableOf(setup: Setup): string {
  const all = recorded(setup)
  const faults = FAULTS.filter(({ name }) => name in all)
  const rows = CLIENTS.flatMap(client =>
    client.kinds.map(kind => [
      `${client.title}, ${KINDS[kind]}`,
      ...faults.map(({ name }) => textOf(all[name]?.[topicOf(client, kind)], setup))
    ])
  )
  const sums = faults.map(({ name }) => {
    const sum = (at: 0 | 1) => Object.values(all[name] ?? {}).reduce((n, cell) => n + cell[at], 0)
    return `${sum(1)} of ${sum(0) + sum(1)}`
  })
  const head = ['client', ...faults.map(({ title }) => title)]
  const measured = rows.filter(([, ...cells]) => cells.some(cell => cell !== ''))
  return table(head, [...measured, ['failed sends', ...sums]])
}

function textOf(cell: Cell | undefined, setup: Setup): string {
  if (cell === undefined) return ''
  const [, , lost, duplicated, pauseMs] = cell
  const seconds = (pauseMs / 1000).toFixed(pauseMs < 9950 ? 1 : 0)
  const counts = `${lost === 0 ? 0 : `**${lost}**`}/${duplicated}`
  // Those runs stop the consumers on purpose.
  return setup === 'restarts' ? counts : `${counts}/${seconds}`
}
