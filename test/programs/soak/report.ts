/** Tables and plots of a long run. */
import { init } from 'echarts'
import {
  countsOf,
  figure,
  MEASURES,
  type Measure,
  pointsOf,
  type Run,
  trendsOf
} from './samples.ts'

const COLUMNS = 2
const PANEL = { width: 450, height: 200 }
const TOP = 90
const COLORS = ['#0072b2', '#d55e00', '#009e73', '#cc79a7', '#e69f00', '#56b4e9', '#555', '#8c564b']

/** Returns the totals and a table in Markdown. */
export function summaryOf(run: Run): string {
  const { samples, unit, commit } = run
  const counts = Object.values(countsOf(run))
  const sum = (name: keyof (typeof counts)[number]): number =>
    counts.reduce((total, each) => total + each[name], 0)
  const faults = samples.filter(({ fault }) => fault !== undefined).length
  const trimmedMb = Math.max(0, ...samples.map(({ trimmedBytes = 0 }) => trimmedBytes)) / 1e6
  const trends = trendsOf(run)
  const rows = trends.map(({ measure, series, thirds, isGrowing }, i) => {
    const title = trends[i - 1]?.measure === measure ? '' : MEASURES[measure].title
    return `| ${title} | ${series} | ${thirds.map(figure).join(' | ')}${isGrowing ? ' (grows)' : ''} |`
  })
  return [
    `Commit ${commit}, ${Math.round(samples.at(-1)?.at ?? 0)} ${unit}: ${sum('acknowledged')} messages of ${counts.length} kinds ` +
      `acknowledged, ${sum('lost')} lost; ${sum('failed')} sends failed;\n` +
      `${faults === 0 ? '' : `${faults} faults; `}${figure(trimmedMb)} MB of the log trimmed. The table has medians.`,
    '',
    '| measure | of | first third | middle third | last third |',
    '|---|---|--:|--:|--:|',
    ...rows
  ].join('\n')
}

/** Returns an SVG image with a panel for each measure. */
export function plotOf(run: Run): string {
  const panels = (Object.keys(MEASURES) as Measure[])
    .map(measure => ({ measure, points: pointsOf(run, measure) }))
    .filter(({ points }) => points.size > 0)
    .map((panel, i) => ({
      ...panel,
      left: (i % COLUMNS) * PANEL.width + 60,
      top: Math.floor(i / COLUMNS) * PANEL.height + TOP
    }))
  const height = Math.ceil(panels.length / COLUMNS) * PANEL.height + TOP
  const chart = init(null, null, {
    renderer: 'svg',
    ssr: true,
    width: COLUMNS * PANEL.width,
    height
  })
  chart.setOption({
    animation: false,
    backgroundColor: '#fff',
    color: COLORS,
    legend: { top: 52, itemGap: 18, itemHeight: 4, itemWidth: 16, icon: 'rect' },
    title: [
      { text: run.title, subtext: `commit ${run.commit}`, left: 'center', top: 4, itemGap: 4 },
      ...panels.map(({ measure, left, top }) => ({
        text: MEASURES[measure].title,
        left: left - 5,
        top: top - 5,
        textStyle: { fontSize: 13 }
      }))
    ],
    grid: panels.map(({ left, top }) => ({
      left,
      top: top + 26,
      width: PANEL.width - 80,
      height: PANEL.height - 76
    })),
    xAxis: panels.map((_, gridIndex) => ({
      gridIndex,
      max: run.length,
      name: run.unit,
      nameLocation: 'middle',
      nameGap: 22,
      splitLine: { show: false }
    })),
    yAxis: panels.map((_, gridIndex) => ({ gridIndex, min: 0, splitNumber: 4 })),
    series: panels.flatMap(({ points }, i) =>
      [...points].map(([name, data]) => ({
        type: 'line',
        name,
        data,
        xAxisIndex: i,
        yAxisIndex: i,
        showSymbol: false,
        lineStyle: { width: 1.5 }
      }))
    )
  })
  const svg = chart.renderToSVGString()
  chart.dispose()
  return svg
}
