/**
 * Draws the chart of the README: one panel for each file that `npm run bench -- --json FILE` has written.
 *
 *   node build/bench/report/comparison.js FILE... > chart.svg
 */
import { readFileSync } from 'node:fs'
import process from 'node:process'
import { draw } from './charts.ts'
import type { Saved } from './results.ts'

const WIDTH = 900
const HEIGHT = 270
const LABELS_WIDTH = 175
/** Space for the number beside the longest bar. */
const NUMBER_WIDTH = 60
const OUR_COLOR = '#1f6feb'
const PEER_COLOR = '#a0a7b0'

const runs = process.argv.slice(2).map(file => JSON.parse(readFileSync(file, 'utf8')) as Saved)
if (runs.length === 0) {
  console.error('Give the files that "npm run bench" wrote with --json.')
  process.exit(2)
}
const loads = [...new Set(runs.flatMap(({ rows }) => rows.map(({ load }) => load.name)))]
const panelWidth = (WIDTH - LABELS_WIDTH) / runs.length
const left = (panel: number): number => LABELS_WIDTH + panel * panelWidth
const rates = runs.flatMap(({ rows }) =>
  rows.flatMap(({ systems }) => systems.map(each => each.messagesPerSecond))
)

const series = runs.flatMap(({ rows }, panel) =>
  rows[0]!.systems.map(({ system }, i) => ({
    type: 'bar' as const,
    id: `${panel} ${system}`,
    name: i === 0 ? 'LedgerMQ, fsync' : system,
    xAxisIndex: panel,
    yAxisIndex: panel,
    color: i === 0 ? OUR_COLOR : PEER_COLOR,
    barGap: '8%',
    label: {
      show: true,
      position: 'right' as const,
      formatter: ({ value }: { value: unknown }) =>
        value === 0 ? 'not measured' : Number(value).toLocaleString('en')
    },
    data: loads.map(name => {
      const systems = rows.find(({ load }) => load.name === name)?.systems
      return systems?.find(each => each.system === system)?.messagesPerSecond ?? 0
    })
  }))
)

const svg = draw(
  {
    animation: false,
    backgroundColor: '#fff',
    title: {
      text: 'Acknowledged messages a second: 1 KiB, three replicas, brokers and load on two cores',
      left: 'center',
      top: 6,
      textStyle: { fontSize: 14 }
    },
    legend: runs.map((_, panel) => ({
      data: series.filter(each => each.xAxisIndex === panel).map(({ name }) => name),
      orient: 'vertical',
      left: left(panel) - 5,
      top: 32,
      itemGap: 4,
      itemHeight: 10,
      itemWidth: 10
    })),
    grid: runs.map((_, panel) => ({
      left: left(panel),
      width: panelWidth - NUMBER_WIDTH,
      top: 72,
      bottom: 6
    })),
    xAxis: runs.map((_, gridIndex) => ({ gridIndex, show: false, max: Math.max(...rates) })),
    yAxis: runs.map((_, gridIndex) => ({
      gridIndex,
      type: 'category',
      inverse: true,
      data: loads.map(name =>
        name.replace(/^1 KiB(,| in) /, '').replace(/× \d+$/, '$& open sends')
      ),
      axisLabel: { show: gridIndex === 0, color: '#333' }
    })),
    series
  },
  WIDTH,
  HEIGHT
)
console.log(svg)
