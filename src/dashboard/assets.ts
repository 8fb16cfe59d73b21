import type { Disk } from '../platform/index.ts'
import { CHART_SCRIPT, FIND_SCRIPT, TAIL_SCRIPT } from './views/script.ts'
import { STYLE } from './views/style.ts'

/** Style sheets and scripts by file name. */
export type Assets = Readonly<Record<string, { readonly type: string; readonly text: string }>>

/** Reads the static assets. Rejects if the chart package is missing. */
export async function loadAssets(disk: Disk): Promise<Assets> {
  const read = async (name: string): Promise<string> => {
    const { pathname } = new URL(import.meta.resolve(`uplot/dist/${name}`))
    return String(await disk.readFile(decodeURIComponent(pathname)))
  }
  const script = 'text/javascript; charset=utf-8'
  return {
    'style.css': { type: 'text/css; charset=utf-8', text: STYLE + (await read('uPlot.min.css')) },
    'charts.js': { type: script, text: CHART_SCRIPT },
    'find.js': { type: script, text: FIND_SCRIPT },
    'tail.js': { type: script, text: TAIL_SCRIPT },
    'uplot.js': { type: script, text: await read('uPlot.esm.js') }
  }
}
