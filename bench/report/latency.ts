/**
 * Draws the row `services` of files that `npm run bench -- --json FILE` has written, with a panel for
 * each: only systems of one run can be compared.
 *
 *   node build/bench/report/latency.js FILE... > chart.svg
 */
import { readFileSync } from 'node:fs'
import process from 'node:process'
import { draw } from './charts.ts'
import type { Saved } from './results.ts'
import { serviceMedian, shapeName } from './serviceFigures.ts'

const WIDTH = 900
const HEIGHT = 316
const [OUR_COLOR, PEER_COLOR] = ['#1f6feb', '#8a929c']
const AXIS_WIDTH = 70

const runs = process.argv.slice(2).map(file => JSON.parse(readFileSync(file, 'utf8')) as Saved)
if (runs[0]?.services === undefined) {
  console.error('Give the files that "npm run bench -- --rows services" wrote with --json.')
  process.exit(2)
}
const { shape, rates } = runs[0].options
const panelWidth = WIDTH / runs.length
const series = runs.flatMap(({ services = [] }, panel) =>
  [...new Set(services.map(({ system }) => system))].map((system, at) => ({
    type: 'line' as const,
    id: `${panel} ${system}`,
    name: at === 0 ? 'LedgerMQ, fsync' : system,
    color: at === 0 ? OUR_COLOR : PEER_COLOR,
    xAxisIndex: panel,
    yAxisIndex: panel,
    symbolSize: 8,
    data: services
      .filter(each => each.system === system)
      .map(each => serviceMedian(each, 'consumerP99Ms'))
  }))
)
const text = `From producer to consumer: ${shapeName(shape)}, three replicas, all on two cores`
const commit = /commit \w+/.exec(runs[0].machine)![0]
const subtext = `One group without TLS or accounts, LedgerMQ at ${commit}`
const axis = { nameLocation: 'middle', axisLabel: { color: '#333' } } as const
const max = 50 * Math.ceil(Math.max(...series.flatMap(({ data }) => data)) / 50)

const svg = draw(
  {
    animation: false,
    backgroundColor: '#fff',
    title: { text, subtext, itemGap: 4, left: 'center', top: 6, textStyle: { fontSize: 14 } },
    legend: runs.map((_, panel) => ({
      data: series.filter(each => each.xAxisIndex === panel).map(({ name }) => name),
      orient: 'vertical',
      left: panel * panelWidth + AXIS_WIDTH,
      top: 48,
      itemGap: 4
    })),
    grid: runs.map((_, panel) => ({
      left: panel * panelWidth + AXIS_WIDTH,
      width: panelWidth - AXIS_WIDTH - 20,
      top: 96,
      bottom: 46
    })),
    xAxis: runs.map((_, gridIndex) => ({
      ...axis,
      gridIndex,
      type: 'category',
      data: rates,
      name: 'messages/s',
      nameGap: 26
    })),
    yAxis: runs.map((_, gridIndex) => ({ ...axis, gridIndex, max, name: 'p99, ms', nameGap: 40 })),
    series
  },
  WIDTH,
  HEIGHT
)
console.log(svg)
