import { dirname } from 'node:path'
import type { Disk } from '../../platform/index.ts'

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
  const { file, sampleText } = copy
  if (!(await disk.exists(file)) || !(await disk.exists(sampleFile(copy)))) return sampleText
  const copiedFrom = (await disk.readFile(sampleFile(copy))).toString('latin1')
  const text = (await disk.readFile(file)).toString('latin1')
  if (copiedFrom === sampleText) return text
  const settings = new Map(Array.from(sampleText.matchAll(ADDRESSES), ([all, key]) => [key, all]))
  const moved = (old: string): string =>
    old.replace(ADDRESSES, (all, key: string) => settings.get(key) ?? all)
  return moved(copiedFrom) === sampleText ? moved(text) : sampleText
}

/** Writes the text to start with. */
export async function writeCopy(copy: ConfigCopy, disk: Disk): Promise<void> {
  const text = await effectiveText(copy, disk)
  await disk.makeDirectory(dirname(copy.file))
  // With this order, an interrupted run is redone next time.
  await disk.writeFileAtomic(copy.file, Buffer.from(text, 'latin1'))
  await disk.writeFileAtomic(sampleFile(copy), Buffer.from(copy.sampleText, 'latin1'))
}

function sampleFile(copy: ConfigCopy): string {
  return `${copy.file}.sample`
}
