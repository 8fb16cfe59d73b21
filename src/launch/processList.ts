import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'

/** The parent of a broker, which has the broker's command line among its arguments. */
const SUPERVISOR = '/launch/supervisor.js'

/** A process of this host. */
export interface ProcessEntry {
  pid: number
  /** Command line as words. */
  words: readonly string[]
}

/**
 * Returns the ids of processes that run one of our programs (`mqbroker`, `mqnamesrv`), from any
 * directory.
 */
export function processesOf(program: string, processes: readonly ProcessEntry[]): number[] {
  const script = `/launch/${program}.js`
  const scriptOf = (words: readonly string[]): string | undefined => {
    const scripts = words.filter(word => word.endsWith('.js') && !word.startsWith('-'))
    // Its child has a different name and exits with it.
    return scripts[0]?.endsWith(SUPERVISOR) === true ? scripts[1] : scripts[0]
  }
  return (
    processes
      // The script must be an argument of node, not of another program.
      .filter(({ words }) => /(^|\/)node$/.test(words[0] ?? ''))
      .filter(({ words }) => scriptOf(words)?.endsWith(script) === true)
      .map(({ pid }) => pid)
  )
}

/** Returns the pid of the broker that a supervisor is running, or null if there is none. */
export function brokerOf(supervisor: number): number | null {
  let children: string
  try {
    children = readFileSync(`/proc/${supervisor}/task/${supervisor}/children`, 'utf8')
  } catch {
    // macOS has no /proc.
    const { stdout } = spawnSync('pgrep', ['-P', String(supervisor)], { encoding: 'utf8' })
    children = stdout ?? ''
  }
  return Number(children.trim().split(/\s+/)[0]) || null
}

/** Returns all processes of this host. */
export function listProcesses(): ProcessEntry[] {
  try {
    return readdirSync('/proc')
      .filter(name => /^\d+$/.test(name))
      .map(name => ({ pid: Number(name), words: wordsOf(name) }))
  } catch {
    // macOS has no /proc.
    const { stdout } = spawnSync('ps', ['-axo', 'pid=,args='], { encoding: 'utf8' })
    return parsePs(stdout ?? '')
  }
}

/** Parses the output of `ps -axo pid=,args=`. */
export function parsePs(text: string): ProcessEntry[] {
  return text
    .split('\n')
    .filter(line => line.trim() !== '')
    .map(line => {
      const [pid, ...words] = line.trim().split(/\s+/)
      return { pid: Number(pid), words }
    })
}

function wordsOf(pid: string): string[] {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')
  } catch {
    return [] // It exited after the directory was read.
  }
}
