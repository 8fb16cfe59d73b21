/**
 * Draws the row `kinds` of a file that `npm run bench -- --json FILE` has written:
 *
 *   node build/bench/report/kindsChart.js FILE > chart.svg
 */
import { readFileSync } from 'node:fs'
import process from 'node:process'
import { draw } from './charts.ts'
import { kindMedian } from './kindFigures.ts'
import type { Saved } from './results.ts'

const WIDTH = 900
const HEIGHT = 500
/** This build, then the other systems. */
const COLORS = ['#1f6feb', '#9ec5fe', '#a0a7b0', '#5c636a']

const [file] = process.argv.slice(2)
const { kinds = [] } = file === undefined ? {} : (JSON.parse(readFileSync(file, 'utf8')) as Saved)
if (kinds.length === 0) {
  console.error('Give the file that "npm run bench -- --rows kinds" wrote with --json.')
  process.exit(2)
}
const names = [...new Set(kinds.map(({ kind }) => kind))]
const series = [...new Set(kinds.map(({ system }) => system))].map(name => ({
  type: 'bar' as const,
  name,
  barGap: '8%',
  label: {
    show: true,
    position: 'right' as const,
    fontSize: 10,
    formatter: ({ value }: { value: unknown }) => Number(value).toLocaleString('en')
  },
  data: names.map(kind => {
    const found = kinds.find(each => each.system === name && each.kind === kind)
    return found === undefined ? null : Math.round(kindMedian(found, 'messagesPerSecond'))
  })
}))

const svg = draw(
  {
    animation: false,
    backgroundColor: '#fff',
    color: COLORS,
    title: {
      text: 'Messages a second from send to acknowledgement: 256 B, three replicas, all on two cores',
      left: 'center',
      top: 6,
      textStyle: { fontSize: 14 }
    },
    legend: { top: 30, itemHeight: 10, itemWidth: 10 },
    grid: { left: 120, right: 60, top: 56, bottom: 6 },
    xAxis: { show: false, max: 'dataMax' },
    yAxis: { type: 'category', inverse: true, data: names, axisLabel: { color: '#333' } },
    series
  },
  WIDTH,
  HEIGHT
)
console.log(svg)
