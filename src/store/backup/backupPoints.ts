/**
 * Finds the restore points of a backup target. A listing may be stale or incomplete, so it is only
 * a hint (R-H10): `latest/point` names the newest point, and each manifest names the previous one.
 */
import { crc32 } from 'node:zlib'
import { decodeManifest, encodeManifest, type Manifest } from '../../raft/index.ts'
import { type BackupPoint, nameOf, numbersIn, numbersOf, pointName } from './backupFiles.ts'
import type { BackupTarget } from './backupTarget.ts'
import { readIfExists } from './verify.ts'

const LATEST = 'latest/point'

export interface PointManifest extends Manifest {
  /** The newest point at the time when this one was written. */
  readonly previous?: BackupPoint | undefined
}

export function isBefore(a: BackupPoint, b: BackupPoint): boolean {
  return pointName(a) < pointName(b)
}

/** Resolves to the point that was last reported as complete; null if no file names one. */
export async function readLatest(target: Pick<BackupTarget, 'read'>): Promise<BackupPoint | null> {
  const [index, timeMs] = numbersOf(String(await readIfExists(target, LATEST)).trim())
  return index === undefined || timeMs === undefined ? null : { index, timeMs }
}

/** Returns the listed points and the newest one, oldest first. `pointsFrom` finds the others. */
export async function readPoints(target: BackupTarget): Promise<BackupPoint[]> {
  const latest = await readLatest(target)
  const listed = await numbersIn(target, 'points')
  const points = listed.map(([index, timeMs]) => ({ index: index!, timeMs: timeMs! }))
  if (latest === null) return points
  for (let last = points.at(-1); last !== undefined; last = points.at(-1)) {
    if (isBefore(last, latest)) break
    // An interrupted run may have left half of a manifest.
    if (!isBefore(latest, last) || (await readIfIntact(target, last)) !== null) return points
    points.pop()
  }
  return [...points, latest]
}

/** Resolves to null if the manifest is missing or damaged. Rejects if it is of a newer version. */
export async function readIfIntact(
  target: Pick<BackupTarget, 'read'>,
  point: BackupPoint
): Promise<PointManifest | null> {
  const bytes = await readIfExists(target, pointName(point))
  if (bytes === null || bytes.length <= 4 || crc32(bytes.subarray(4)) !== bytes.readUInt32BE(0))
    return null
  const manifest = decodeManifest(bytes)
  if (manifest === null) throw new Error(`${pointName(point)} was written by a newer version`)
  return manifest
}

export async function readManifest(target: BackupTarget, point: BackupPoint): Promise<Manifest> {
  const manifest = await readIfIntact(target, point)
  if (manifest === null)
    throw new Error(`${pointName(point)} is missing or damaged: specify an earlier time with -t`)
  return manifest
}

/**
 * Yields the intact points backwards from the last of `known`, including those that `known` lacks.
 */
export async function* pointsFrom(
  target: BackupTarget,
  known: readonly BackupPoint[]
): AsyncGenerator<{ point: BackupPoint; manifest: Manifest }> {
  const left = [...known]
  for (let point = left.pop(); point !== undefined; point = left.pop()) {
    const manifest = await readIfIntact(target, point)
    if (manifest === null) continue
    yield { point, manifest }
    const { previous } = manifest
    const next = left.at(-1)
    if (previous === undefined || !isBefore(previous, point)) continue
    if (next === undefined || isBefore(next, previous)) left.push(previous)
  }
}

/** Writes the manifest, which makes the point valid, and then names the point as the newest. */
export async function publishPoint(
  target: Pick<BackupTarget, 'read'>,
  write: (name: string, bytes: Buffer) => Promise<void>,
  point: BackupPoint,
  manifest: PointManifest
): Promise<void> {
  await write(pointName(point), encodeManifest(manifest))
  const latest = await readLatest(target)
  if (latest !== null && isBefore(point, latest) && (await readIfIntact(target, latest)) !== null)
    return
  await write(LATEST, Buffer.from(`${nameOf(point.index, point.timeMs)}\n`))
}
