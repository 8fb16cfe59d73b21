import { dirname } from 'node:path'
import { type Disk, decodeText, editText, readText } from '../../platform/index.ts'

/**
 * A configuration file in the state directory, copied from a sample. It may be changed (by
 * `updateBrokerConfig` or by hand) and is kept until the sample changes; `<file>.sample` next to it
 * contains the text it was copied from.
 */
export interface ConfigCopy {
  file: string
  /** Text of a new copy. */
  sampleText: string
}

/** The settings that `open` and `close` change, in properties or JSON. */
const ADDRESSES = /(bindAddress|brokerIP1)(?:=|": ")[^\s"]*/g

/** Returns the text to start with: the existing copy, or else the sample. */
export async function effectiveText(copy: ConfigCopy, disk: Disk): Promise<string> {
  return decodeText(await effectiveBytes(copy, disk))
}

async function effectiveBytes(copy: ConfigCopy, disk: Disk): Promise<Buffer> {
  const { file, sampleText } = copy
  const sample = Buffer.from(sampleText)
  if (!(await disk.exists(file)) || !(await disk.exists(sampleFile(copy)))) return sample
  const copiedFrom = await readText(disk, sampleFile(copy))
  const bytes = await disk.readFile(file)
  if (copiedFrom === sampleText) return bytes
  const settings = new Map(Array.from(sampleText.matchAll(ADDRESSES), ([all, key]) => [key, all]))
  const moved = (old: string): string =>
    old.replace(ADDRESSES, (all, key: string) => settings.get(key) ?? all)
  return moved(copiedFrom) === sampleText ? editText(bytes, moved) : sample
}

/** Writes the text to start with. */
export async function writeCopy(copy: ConfigCopy, disk: Disk): Promise<void> {
  const bytes = await effectiveBytes(copy, disk)
  await disk.makeDirectory(dirname(copy.file))
  // With this order, an interrupted run is redone next time.
  await disk.writeFileAtomic(copy.file, bytes)
  await disk.writeFileAtomic(sampleFile(copy), Buffer.from(copy.sampleText))
}

function sampleFile(copy: ConfigCopy): string {
  return `${copy.file}.sample`
}
