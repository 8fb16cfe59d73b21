import type { Disk } from '../platform/index.ts'

/** Style sheets and scripts by file name. */
export type Assets = Readonly<Record<string, { readonly type: string; readonly text: string }>>

/** Reads the static assets. Rejects if one of them, or the chart package, is missing. */
export async function loadAssets(disk: Disk): Promise<Assets> {
  const read = async (url: string): Promise<string> =>
    String(await disk.readFile(decodeURIComponent(new URL(url, import.meta.url).pathname)))
  const uplot = (name: string) => read(import.meta.resolve(`uplot/dist/${name}`))
  // scripts/build.sh copies this folder next to the compiled module, and next to the bundles.
  const own = (name: string) => read(`browser/${name}`)
  const script = 'text/javascript; charset=utf-8'
  const style = (await own('style.css')) + (await uplot('uPlot.min.css'))
  return {
    'style.css': { type: 'text/css; charset=utf-8', text: style },
    'charts.js': { type: script, text: await own('charts.js') },
    'find.js': { type: script, text: await own('find.js') },
    'tail.js': { type: script, text: await own('tail.js') },
    'uplot.js': { type: script, text: await uplot('uPlot.esm.js') }
  }
}
