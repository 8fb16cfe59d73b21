import type { BackupTarget } from '../store/index.ts'
import { readIfExists, readManifest, readPoints } from '../store/parts.ts'
import { LATEST_FOLDER, MARKERS } from './layout.ts'

/**
 * Returns the folder from which a group is restored: that of its backups, unless tiered storage is
 * newer and the backups do not reach `untilMs`. Rejects if several logs have the group's name.
 */
export async function folderToRestore(
  group: string,
  untilMs: number | null,
  open: (folder: string) => Promise<BackupTarget>
): Promise<string> {
  const target = await open(group)
  const backup = (await readPoints(target)).at(-1)
  if (backup !== undefined && untilMs !== null && untilMs <= backup.timeMs) return group
  const found: { folder: string; text: string; logId: () => Promise<string> }[] = []
  // R-H10: the listing may omit the newest folder.
  const newest = String((await readIfExists(target, LATEST_FOLDER)) ?? '').match(/^\w+$/m) ?? []
  for (const id of new Set([...(await target.list(MARKERS)), ...newest])) {
    const folder = `${group}/${id}`
    const tiered = await open(folder)
    const last = (await readPoints(tiered)).at(-1)
    if (last === undefined || last.timeMs <= (backup?.timeMs ?? 0)) continue
    const owner = String((await readIfExists(target, `${MARKERS}/${id}`)) ?? 'no marker').trim()
    found.push({
      folder,
      text: `${folder} (${owner}, until ${new Date(last.timeMs).toISOString()})`,
      logId: async () => (await readManifest(tiered, last)).configuration.clusterId
    })
  }
  const [first, second] = found
  if (first === undefined) return group
  const logId = backup && (await readManifest(target, backup)).configuration.clusterId
  if (second === undefined && (logId === undefined || logId === (await first.logId())))
    return first.folder
  const texts = found.map(({ text }) => text)
  if (backup !== undefined) texts.push(`or take the older backup with -t ${backup.timeMs}`)
  throw new Error(`select one of these tiered storage folders with -g: ${texts.join('; ')}`)
}
