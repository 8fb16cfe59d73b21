/** Draws charts with uPlot. */
export const CHART_SCRIPT = `
import uPlot from './uplot.js'

const colours = ['#3b82f6', '#f59e0b', '#10b981', '#ef4444', '#8b5cf6', '#06b6d4', '#ec4899', '#84cc16', '#f97316', '#64748b']
const short = new Intl.NumberFormat('en-US', { notation: 'compact', maximumFractionDigits: 1 })
const time = options => {
  const format = new Intl.DateTimeFormat(document.documentElement.lang, { hourCycle: 'h23', ...options })
  return seconds => format.format(seconds * 1000)
}
const day = time({ month: 'numeric', day: 'numeric' })
const minute = time({ hour: '2-digit', minute: '2-digit' })
const exact = time({ dateStyle: 'short', timeStyle: 'long' })

async function draw(container) {
  const response = await fetch(container.dataset.from)
  if (!response.ok) return
  const { fromMs, stepMs, series } = await response.json()
  if (!series.some(({ values }) => values.some(value => value !== null))) {
    container.textContent = container.dataset.empty
    return
  }
  const times = series[0].values.map((_, i) => (fromMs + i * stepMs) / 1000)
  const titles = JSON.parse(container.dataset.titles)
  const style = getComputedStyle(container)
  const axis = { stroke: style.color, grid: { stroke: style.borderColor, width: 1 }, ticks: { show: false } }
  const height = 220
  const drawn = new uPlot({
    width: container.clientWidth,
    height,
    cursor: { drag: { x: true, y: false } },
    scales: { y: { range: (_, __, most) => [0, Math.max(1, most * 1.1)] } },
    axes: [{ ...axis, values: (_, marks) => marks.map(times.at(-1) - times[0] > 2 * 86_400 ? day : minute) }, { ...axis, size: 56, values: (_, marks) => marks.map(mark => short.format(mark)) }],
    series: [{ label: container.dataset.time, value: (_, seconds) => seconds === null ? '–' : exact(seconds) }, ...titles.map((label, i) => ({
      label,
      stroke: colours[i % colours.length],
      width: 1.5,
      points: { show: false },
      value: (_, value) => value === null ? '–' : short.format(value)
    }))]
  }, [times, ...series.map(({ values }) => values)], container)
  addEventListener('resize', () => drawn.setSize({ width: container.clientWidth, height }))
}

for (const container of document.querySelectorAll('.chart')) draw(container)
`

/**
 * Adds new messages to a page. The rows come from the server, which has escaped them. A paused or
 * hidden page does not poll.
 */
export const TAIL_SCRIPT = `
const rowsMax = 500
const container = document.querySelector('#tail')
const pause = document.querySelector('#pause')

async function more() {
  const startMs = performance.now()
  if (!pause.checked && !document.hidden) {
    const response = await fetch(container.dataset.next).catch(() => null)
    if (response?.ok) add(new DOMParser().parseFromString(await response.text(), 'text/html').querySelector('#tail'))
  }
  // A slow response costs the brokers more.
  setTimeout(more, Math.min(10000, Math.max(1000, 20 * (performance.now() - startMs))))
}

function add(fresh) {
  // The session has ended.
  if (fresh === null) return location.reload()
  container.dataset.next = fresh.dataset.next
  const rows = fresh.querySelectorAll('tbody tr')
  if (rows.length === 0) return
  const body = container.querySelector('tbody')
  if (body === null) return container.replaceChildren(...fresh.childNodes)
  container.querySelector('.warn')?.remove()
  const warning = fresh.querySelector('.warn')
  if (warning !== null) container.prepend(warning)
  body.prepend(...rows)
  while (body.rows.length > rowsMax) body.lastElementChild.remove()
}

setTimeout(more, 1000)
`

/** Makes the `/` key focus the search field, unless the viewer is typing. */
export const FIND_SCRIPT = `
addEventListener('keydown', event => {
  const field = document.querySelector('#find')
  if (event.key !== '/' || event.ctrlKey || event.metaKey || field === null) return
  if (event.target.closest('input:not([type=checkbox]), textarea, select')) return
  event.preventDefault()
  field.focus()
  field.select()
})
`
