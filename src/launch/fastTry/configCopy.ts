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

/** Returns the text to start with: the existing copy, or else the sample. */
export async function effectiveText(copy: ConfigCopy, disk: Disk): Promise<string> {
  return (await keptText(copy, disk)) ?? copy.sampleText
}

/** Writes the copy unless there is one to keep. */
export async function writeCopy(copy: ConfigCopy, disk: Disk): Promise<void> {
  if ((await keptText(copy, disk)) !== null) return
  await disk.makeDirectory(dirname(copy.file))
  // With this order, an interrupted run is redone next time.
  await disk.writeFileAtomic(copy.file, Buffer.from(copy.sampleText, 'latin1'))
  await disk.writeFileAtomic(sampleFile(copy), Buffer.from(copy.sampleText, 'latin1'))
}

async function keptText(copy: ConfigCopy, disk: Disk): Promise<string | null> {
  const sample = sampleFile(copy)
  if (!(await disk.exists(copy.file)) || !(await disk.exists(sample))) return null
  if ((await disk.readFile(sample)).toString('latin1') !== copy.sampleText) return null
  return (await disk.readFile(copy.file)).toString('latin1')
}

function sampleFile(copy: ConfigCopy): string {
  return `${copy.file}.sample`
}
