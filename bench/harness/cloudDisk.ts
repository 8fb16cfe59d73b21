import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** The baseline of an AWS gp3 volume. A cgroup allows as much for reads, and again for writes. */
const IOPS = 3_000
const BYTES_PER_SECOND = 125_000_000
const V1 = '/sys/fs/cgroup/blkio'

/** Runs `work` while each process has a cloud disk's limits on the directory's device. Needs root. */
export async function onCloudDisks<T>(
  pids: readonly number[],
  directory: string,
  work: () => Promise<T>
): Promise<T> {
  const device = diskOf(directory)
  const isV1 = existsSync(V1)
  const root = isV1 ? V1 : '/sys/fs/cgroup'
  const undo: (() => void)[] = []
  try {
    for (const pid of pids) {
      const own = isV1 ? /:blkio:(.*)/ : /^0::(.*)/m
      const before = join(root, own.exec(readFileSync(`/proc/${pid}/cgroup`, 'utf8'))![1]!)
      const group = join(root, `ledgermq-bench-${pid}`)
      mkdirSync(group)
      undo.push(() => {
        writeFileSync(join(before, 'cgroup.procs'), String(pid))
        rmdirSync(group)
      })
      for (const direction of ['read', 'write'])
        for (const [unit, limit] of Object.entries({ iops: IOPS, bps: BYTES_PER_SECOND })) {
          const file = isV1 ? `blkio.throttle.${direction}_${unit}_device` : 'io.max'
          const key = isV1 ? '' : `${direction[0]}${unit}=`
          writeFileSync(join(group, file), `${device} ${key}${limit}`)
        }
      writeFileSync(join(group, 'cgroup.procs'), String(pid))
    }
    return await work()
  } finally {
    for (const step of undo) step()
  }
}

/** Returns `major:minor` of the whole disk, because a partition cannot be limited. */
function diskOf(directory: string): string {
  const device = execFileSync('findmnt', ['-no', 'MAJ:MIN', '-T', directory]).toString().trim()
  const folder = `/sys/dev/block/${device}`
  return existsSync(`${folder}/partition`)
    ? readFileSync(`${folder}/../dev`, 'utf8').trim()
    : device
}
