// Draws charts with uPlot.
import uPlot from './uplot.js'

/** @typedef {{ fromMs: number, stepMs: number, series: { values: (number | null)[] }[] }} Chart */

const HEIGHT = 220
const COLORS =
  '#3b82f6 #f59e0b #10b981 #ef4444 #8b5cf6 #06b6d4 #ec4899 #84cc16 #f97316 #64748b'.split(' ')
const short = new Intl.NumberFormat('en-US', { notation: 'compact', maximumFractionDigits: 1 })

/** @type {(options: Intl.DateTimeFormatOptions) => (seconds: number) => string} */
const timeFormat = options => {
  const { lang } = document.documentElement
  const format = new Intl.DateTimeFormat(lang, { hourCycle: 'h23', timeZone: 'UTC', ...options })
  return seconds => format.format(seconds * 1000)
}
const day = timeFormat({ month: 'numeric', day: 'numeric' })
const minute = timeFormat({ hour: '2-digit', minute: '2-digit' })
const exact = timeFormat({ dateStyle: 'short', timeStyle: 'medium' })

/** @param {HTMLElement} container */
async function draw(container) {
  const { from = '', empty = '', time = '', titles = '[]' } = container.dataset
  const { zone = '', zoneMinutes = '0' } = container.dataset
  const response = await fetch(from)
  if (!response.ok) return
  const { fromMs, stepMs, series } = /** @type {Chart} */ (await response.json())
  const lines = series.map(({ values }) => values)
  const drawn = lines.find(values => values.some(value => value !== null))
  if (drawn === undefined) return container.replaceChildren(empty)
  // The times are shifted to the console's zone, and then drawn as UTC.
  const times = drawn.map((_, i) => (fromMs + i * stepMs) / 1000 + Number(zoneMinutes) * 60)
  const spansDays = (times.length - 1) * stepMs > 2 * 86_400_000
  const { color, borderColor } = getComputedStyle(container)
  const axis = { stroke: color, grid: { stroke: borderColor, width: 1 }, ticks: { show: false } }
  /** @type {(label: string, i: number) => uPlot.Series} */
  const line = (label, i) => ({
    label,
    stroke: COLORS[i % COLORS.length] ?? color,
    width: 1.5,
    points: { show: false },
    value: (_, value) => (value === null ? '–' : short.format(value))
  })
  /** @type {uPlot.Options} */
  const options = {
    width: container.clientWidth,
    height: HEIGHT,
    tzDate: seconds => uPlot.tzDate(new Date(seconds * 1000), 'Etc/UTC'),
    cursor: { drag: { x: true, y: false } },
    scales: { y: { range: (_, __, most) => [0, Math.max(1, most * 1.1)] } },
    axes: [
      { ...axis, values: (_, marks) => marks.map(spansDays ? day : minute) },
      { ...axis, size: 56, values: (_, marks) => marks.map(mark => short.format(mark)) }
    ],
    series: [
      {
        label: `${time} (${zone})`,
        value: (_, seconds) => (seconds === null ? '–' : exact(seconds))
      },
      ...JSON.parse(titles).map(line)
    ]
  }
  const plot = new uPlot(options, [times, ...lines], container)
  addEventListener('resize', () => plot.setSize({ width: container.clientWidth, height: HEIGHT }))
}

for (const chart of document.querySelectorAll('.chart'))
  if (chart instanceof HTMLElement) void draw(chart)
