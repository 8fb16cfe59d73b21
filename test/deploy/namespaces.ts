import { execFileSync, spawnSync } from 'node:child_process'
import process from 'node:process'

/** Set in the process that runs in namespaces of its own. */
const INSIDE = 'LEDGERMQ_HA_INSIDE'
const NAMESPACES = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']

const TOOLS: Record<string, string[]> = {
  haproxy: ['-v'],
  keepalived: ['--version'],
  curl: ['--version'],
  ip: ['-V']
}

/** Returns why this machine can't have network namespaces with the tools in them; null if it can. */
export function missingForNamespaces(): string | null {
  for (const [tool, argv] of Object.entries(TOOLS)) {
    try {
      execFileSync(tool, argv, { stdio: 'ignore' })
    } catch {
      return `${tool} is not installed (Debian: apt-get install haproxy keepalived curl iproute2)`
    }
  }
  const trial = 'mount -t tmpfs tmpfs /run && ip netns add n0'
  const { status } = spawnSync('unshare', [...NAMESPACES, 'sh', '-c', trial])
  return status === 0 ? null : 'no network namespaces: run as root'
}

/**
 * Runs this program again in namespaces of its own, and returns its exit status. Returns null in the
 * process that runs there.
 */
export function runInNamespaces(): number | null {
  if (process.env[INSIDE] === '1') return null
  const argv = [...NAMESPACES, process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  const env = { ...process.env, [INSIDE]: '1' }
  return spawnSync('unshare', argv, { stdio: 'inherit', env }).status ?? 1
}
