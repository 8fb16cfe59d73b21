/** Writes the directory of a cluster: a folder for each machine, and the operator's own files. */
import { join, resolve } from 'node:path'
import type { Platform } from '../../platform/index.ts'
import { CommandError } from '../cli/errors.ts'
import { Certificates, TRUSTED } from './certificates.ts'
import { Draft } from './draft.ts'
import { type Layout, type Machine, machinesOf, sameMember } from './layout.ts'
import { checkMachines } from './placement.ts'
import { type InitRequest, type Plan, planFor } from './request.ts'
import { KEY_FILE, machineFiles, prometheusFile } from './templates.ts'

const LAYOUT = 'cluster.json'
const OWN_NAMES = [LAYOUT, TRUSTED, 'authorities', 'prometheus.yml']
/** The files of a guest, without its prefix. */
const GUEST_FILES = ['broker.conf', 'member.key', 'member.pem', 'ca.pem']

export interface InitResult extends Plan {
  /** Absolute. */
  readonly directory: string
  readonly machines: readonly Machine[]
  /** The machines before this run; none on the first. */
  readonly before: readonly Machine[]
  /** Paths that were written, relative to `directory`. */
  readonly written: readonly string[]
  readonly warnings: readonly string[]
}

/**
 * Creates the directory or updates it. Keeps its secrets and edited lines. `approve` is called
 * before the first write, and may throw too.
 * @throws CommandError for invalid input; nothing has then been written.
 */
export async function initCluster(
  platform: Platform,
  request: InitRequest,
  approve: (layout: Layout) => Promise<void> = async () => {}
): Promise<InitResult> {
  const directory = resolve(request.directory)
  const draft = new Draft(platform.disk, directory)
  const old = await readLayout(draft)
  const { layout, recovering } = await planFor(platform, request, old)
  const machines = machinesOf(layout)
  const before = old === null ? [] : machinesOf(old)
  checkMachines(machines)
  const clash = machines.find(({ folder }) => OWN_NAMES.includes(folder))
  if (clash) throw new CommandError(`${clash.folder} cannot name a machine: use its address`)
  await approve(layout)

  const certificates = new Certificates(draft, old === null)
  await certificates.prepare(request.company ?? null)
  const renews =
    request.renews === true ||
    request.rotation === 'begin' ||
    !!request.company ||
    old?.aliases.length !== layout.aliases.length
  const moves = await claimFolders(draft, machines, before)
  for (const machine of machines) {
    const { folder, group } = machine
    const former = sameMember(before, machine)
    const formerFiles = former && machineFiles(old!, former, join(directory, former.folder))
    for (const [path, text] of machineFiles(layout, machine, join(directory, folder)))
      if (path === KEY_FILE) await draft.prepend(`${folder}/${path}`, formerFiles?.get(path), text)
      else await draft.update(`${folder}/${path}`, formerFiles?.get(path), text)
    const isNewGroup = old?.groups[group] === undefined
    await certificates.addFor(
      machine,
      layout.aliases,
      isNewGroup,
      renews || former?.folder !== folder
    )
  }
  // The install script stops a guest whose files have left the folder.
  for (const { folder: formerFolder, prefix } of before.filter(each => each.prefix !== '')) {
    const folder = moves.get(formerFolder) ?? formerFolder
    if (!machines.some(each => each.folder === folder && each.prefix === prefix))
      for (const name of GUEST_FILES) await draft.remove(`${folder}/conf/${prefix}${name}`)
  }
  await draft.update(
    'prometheus.yml',
    old ? prometheusFile(old) : undefined,
    prometheusFile(layout)
  )
  // It is written last, so that an interrupted change can be repeated.
  await draft.put(LAYOUT, `${JSON.stringify(layout, null, 2)}\n`)
  const written = await draft.write()
  const warnings = [...(request.adopted?.warnings ?? []), ...draft.warnings]
  return { directory, layout, recovering, machines, before, written, warnings }
}

/** Reserves the folders of new machines. Returns those that are taken over, by their old names. */
async function claimFolders(
  draft: Draft,
  machines: readonly Machine[],
  before: readonly Machine[]
): Promise<Map<string, string>> {
  const moves = new Map<string, string>()
  for (const machine of machines.filter(({ prefix }) => prefix === '')) {
    const former = sameMember(before, machine)
    const replaced = former?.prefix === '' ? former.folder : undefined
    if (replaced === machine.folder) continue
    await draft.claim(machine.folder, replaced)
    if (replaced !== undefined) moves.set(replaced, machine.folder)
  }
  return moves
}

/** Returns the layout of a directory; null for a new cluster. @throws CommandError */
export function layoutIn({ disk }: Platform, directory: string): Promise<Layout | null> {
  return readLayout(new Draft(disk, resolve(directory)))
}

/** Returns null for a new cluster. */
async function readLayout(draft: Draft): Promise<Layout | null> {
  const text = await draft.read(LAYOUT)
  if (text === null) {
    if ((await draft.disk.list(draft.directory)).length === 0) return null
    throw new CommandError(`${draft.directory} has other files, and no ${LAYOUT}: use a new one`)
  }
  try {
    const layout = JSON.parse(text) as Layout
    for (const machine of machinesOf(layout)) machineFiles(layout, machine, '')
    return layout
  } catch (error) {
    throw new CommandError(`${draft.path(LAYOUT)} is damaged: restore it`, { cause: error })
  }
}
