import { type ProcessEntry, processesOf } from './processList.ts'

const PROGRAMS: Readonly<Record<string, string>> = {
  broker: 'mqbroker',
  brokerContainer: 'mqbrokercontainer',
  namesrv: 'mqnamesrv',
  proxy: 'mqproxy',
  mqtt: 'mqmqtt',
  amqp: 'mqamqp'
}
const USAGE = `Usage: mqshutdown ${Object.keys(PROGRAMS).join(' | ')}`

/** Effects of a shutdown. */
export interface Host {
  processes: () => ProcessEntry[]
  /** Sends SIGTERM. Throws an error with a `code`, like process.kill. */
  terminate: (pid: number) => void
  stdout: (line: string) => void
  stderr: (line: string) => void
}

/**
 * Runs `mqshutdown broker|brokerContainer|namesrv|proxy|mqtt|amqp`: stops all such processes of
 * this host and prints RocketMQ's messages. Returns the exit status.
 */
export function shutdown(argv: readonly string[], host: Host): number {
  if (argv.includes('-h') || argv.includes('--help')) {
    host.stdout(`${USAGE}\nAsks all such servers on this machine to stop gracefully (SIGTERM).`)
    return 0
  }
  const [what = '', ...more] = argv
  const program = Object.hasOwn(PROGRAMS, what) ? PROGRAMS[what] : undefined
  if (program === undefined || more.length > 0) {
    host.stderr(USAGE)
    return 1
  }
  const processes = host.processes()
  const pids = processesOf(program, processes)
  // "mqproxy -pm local" is a broker too.
  const local = processes.filter(({ words }) =>
    words.some(word => /^(--proxyMode=)?local$/i.test(word))
  )
  if (what === 'broker') pids.push(...processesOf('mqproxy', local))
  if (pids.length === 0) {
    host.stdout(`No ${program} running.`)
    return 1
  }
  const list = pids.join(' ')
  host.stdout(`The ${program}(${list}) is running...`)
  const rejected = pids.filter(pid => !requestStop(pid, host))
  if (rejected.length > 0) host.stderr(`No permission to stop process ${rejected.join(', ')}.`)
  // The others may be another user's.
  if (rejected.length === pids.length) return 1
  host.stdout(`Send shutdown request to ${program}(${list}) OK`)
  return 0
}

function requestStop(pid: number, host: Host): boolean {
  try {
    host.terminate(pid)
    return true
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ESRCH') return true // It has already exited.
    if (code === 'EPERM') return false
    throw error
  }
}
