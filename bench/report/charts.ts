import { type EChartsOption, init } from 'echarts'
import type { Load } from '../harness/options.ts'
import type { Report } from '../loads/window.ts'
import { median, medianOf } from './figures.ts'
import type { Saved } from './results.ts'
import { serviceMedian, shapeName } from './serviceFigures.ts'

const WIDTH = 900
const HEIGHT = 480
/** Without a browser the width of a text is only guessed. */
const LEGEND_GAP = 28
const PROCESSES = ['leader', 'follower1', 'follower2', 'load']
const LATENCY_AXES: EChartsOption = {
  legend: { bottom: 0, itemGap: LEGEND_GAP },
  xAxis: { type: 'value', name: 'messages/s', nameLocation: 'middle', nameGap: 28, min: 0 },
  yAxis: { type: 'log', name: 'p99, ms', nameLocation: 'middle', nameGap: 48 }
}

/** A standalone image. */
export interface Chart {
  /** For a file, without an ending. */
  name: string
  svg: string
}

/** Returns all charts of a run: per load, throughput against latency and CPU time per message. */
export function chartsOf(result: Saved): Chart[] {
  const ofLoads = result.rows.flatMap(({ load }) => {
    const charts = { latency: latencyOption(result, load), cpu: cpuOption(result, load) }
    return Object.entries(charts).flatMap(([kind, option]) =>
      option === null ? [] : [{ name: `${kind}-${fileName(load)}`, svg: draw(option) }]
    )
  })
  if (result.services === undefined) return ofLoads
  return [{ name: 'latency-services', svg: draw(servicesOption(result)) }, ...ofLoads]
}

function servicesOption(result: Saved): EChartsOption {
  const { services = [], options } = result
  const systems = [...new Set(services.map(({ system }) => system))]
  const lines = [
    ['consumerP99Ms', 'solid'],
    ['sendP99Ms', 'dashed']
  ] as const
  return {
    ...frameOf(
      result,
      `${shapeName(options.shape)}: latency to the consumer, and of sends (dashed)`
    ),
    ...LATENCY_AXES,
    // Lines of the same name share their colour and their entry in the legend.
    series: systems.flatMap(name =>
      lines.map(([figure, type]) => ({
        type: 'line' as const,
        name,
        symbolSize: 8,
        lineStyle: { type },
        data: services
          .filter(({ system }) => system === name)
          .map(each => [each.rate, serviceMedian(each, figure)])
      }))
    )
  }
}

function fileName({ row, name }: Load): string {
  return row === 'consume' ? name.replaceAll(/\W+/g, '-') : row
}

interface Point {
  messagesPerSecond: number
  p99Ms: number
}

/**
 * Each system's points, from the lowest rate on: those of the open loop (rows `half` and `curve`, which have the load of `1k`),
 * and last what it took in the closed loop.
 */
export function latencyPoints({ rows, cases }: Saved, load: Load): Map<string, Point[]> {
  const points = new Map<string, Point[]>()
  const systems = rows.find(row => row.load.name === load.name)?.systems ?? []
  for (const { system, reports } of systems) {
    const open = cases.filter(
      each => load.row === '1k' && /^(half|curve)$/.test(each.row) && each.system === system
    )
    const known = [...open.map(each => pointOf(each.reports)), pointOf(reports)]
      .filter(({ p99Ms }) => !Number.isNaN(p99Ms))
      .sort((a, b) => a.messagesPerSecond - b.messagesPerSecond)
    if (known.length > 0) points.set(system, known)
  }
  return points
}

function pointOf(reports: readonly Report[]): Point {
  return {
    messagesPerSecond: medianOf(reports, report => report.messagesPerSecond),
    p99Ms: medianOf(reports, report => report.p99Ms)
  }
}

function latencyOption(result: Saved, load: Load): EChartsOption | null {
  const points = latencyPoints(result, load)
  if (points.size === 0) return null
  return {
    ...frameOf(result, `${load.name}: throughput against latency`),
    ...LATENCY_AXES,
    series: [...points].map(([name, line]) => ({
      type: 'line' as const,
      name,
      symbolSize: 8,
      data: line.map(({ messagesPerSecond, p99Ms }) => [messagesPerSecond, p99Ms])
    }))
  }
}

/** Microseconds for each message by system, in the order of `PROCESSES`; NaN for what a system does not have. */
export function cpuMicros({ rows }: Saved, load: Load): Map<string, number[]> {
  const systems = rows.find(row => row.load.name === load.name)?.systems ?? []
  return new Map(
    systems.map(({ system, reports }) => [
      system,
      PROCESSES.map(name =>
        median(reports.map(({ cpuMicrosPerMessage }) => cpuMicrosPerMessage[name] ?? Number.NaN))
      )
    ])
  )
}

function cpuOption(result: Saved, load: Load): EChartsOption | null {
  const micros = cpuMicros(result, load)
  if (micros.size === 0) return null
  const systems = [...micros.keys()].reverse()
  return {
    ...frameOf(result, `${load.name}: CPU time for each message`),
    grid: { left: 260, right: 40, top: 70, bottom: 80 },
    legend: { bottom: 0, itemGap: LEGEND_GAP },
    xAxis: { type: 'value', name: 'µs', nameLocation: 'middle', nameGap: 28 },
    yAxis: { type: 'category', data: systems },
    series: PROCESSES.map((name, i) => ({
      type: 'bar' as const,
      name,
      stack: 'message',
      data: systems.map(system => {
        const value = micros.get(system)![i]!
        return Number.isNaN(value) ? '-' : value
      })
    }))
  }
}

/** A figure without its machine is none. */
function frameOf({ machine, options }: Saved, text: string): EChartsOption {
  const subtext = `${machine}; medians of ${options.rounds} rounds of ${options.seconds} s`
  return {
    animation: false,
    backgroundColor: '#fff',
    title: { text, subtext, left: 'center' },
    grid: { left: 80, right: 40, top: 70, bottom: 80 }
  }
}

/** Without a browser and without a DOM. */
export function draw(option: EChartsOption, width = WIDTH, height = HEIGHT): string {
  const chart = init(null, null, { renderer: 'svg', ssr: true, width, height })
  try {
    chart.setOption(option)
    return chart.renderToSVGString()
  } finally {
    chart.dispose()
  }
}
