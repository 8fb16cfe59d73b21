/** The output of one seed, with its elapsed time and its CPU time. */
import { appendFileSync, readdirSync, readFileSync } from 'node:fs'

const TICKS_PER_SECOND = 100
/** The indexes of utime, stime, cutime and cstime after the name in /proc/PID/stat. */
const [TIMES, TIMES_END] = [11, 15]

let output = (text: string): void => console.log(text)

/** Writes all later lines to a file. With `isQuiet`, they are no longer printed. */
export function logTo(file: string, isQuiet: boolean): void {
  output = text => {
    appendFileSync(file, `${text}\n`)
    if (!isQuiet) console.log(text)
  }
}

export function log(text: string): void {
  output(text.trimEnd().replace(/^/gm, `# ${cost()}  `))
}

export function cost(): string {
  const text = (seconds: number): string => `${String(Math.round(seconds)).padStart(3)} s`
  return `${text(performance.now() / 1000)}, CPU ${text(cpuSeconds())}`
}

/** Returns the CPU time of all processes in this PID namespace, including those that have ended. */
function cpuSeconds(): number {
  let ticks = 0
  for (const pid of readdirSync('/proc').filter(name => /^\d+$/.test(name)))
    try {
      const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1)!.split(' ')
      for (const field of fields.slice(TIMES, TIMES_END)) ticks += Number(field)
    } catch {
      // The process has ended, and its parent has its time.
    }
  return ticks / TICKS_PER_SECOND
}
