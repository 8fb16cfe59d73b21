import fs from 'node:fs'
import os from 'node:os'
import { performance } from 'node:perf_hooks'
import type { Host } from '../host.ts'
import { cgroupMemoryBytes } from './cgroupMemory.ts'

/** Linux: a new uuid at each boot. */
const BOOT_ID_FILE = '/proc/sys/kernel/random/boot_id'

/** Linux: limits of the process. Node.js has raised its soft limits to the hard ones. */
const LIMITS_FILE = '/proc/self/limits'
/** Assumed if the limit is unknown. */
const OPEN_FILES = 2_048

/** Set by power loss tests, so that a restarted process believes that its machine has rebooted. */
const BOOT_ID_VARIABLE = 'LEDGERMQ_BOOT_ID'

export const realHost: Host = {
  name: os.hostname,

  busyMs: () => performance.eventLoopUtilization().active,

  async bootId(): Promise<string> {
    const override = process.env[BOOT_ID_VARIABLE]
    if (override !== undefined && override !== '') return override
    // Only Linux has this file. Elsewhere the boot is unknown, which never means "the same boot".
    return fs.promises.readFile(BOOT_ID_FILE, 'utf8').then(
      text => text.trim(),
      () => ''
    )
  },

  memoryBytes(): number {
    // Node.js reads only our own cgroup. Without a limit, it has 0 or more than all memory.
    const own = process.constrainedMemory() || Number.POSITIVE_INFINITY
    return Math.min(own, cgroupMemoryBytes(), os.totalmem())
  },

  openFilesMax(): number {
    try {
      const soft = /^Max open files +(\d+|unlimited)/m.exec(
        fs.readFileSync(LIMITS_FILE, 'utf8')
      )?.[1]
      return soft === 'unlimited' ? Number.MAX_SAFE_INTEGER : Number(soft ?? OPEN_FILES)
    } catch {
      return OPEN_FILES
    }
  }
}
