/** Reads and writes the files with the passwords of a cluster file's users. */
import { dirname, join, relative, resolve } from 'node:path'
import { fileProblem, reasonOf } from '../../platform/index.ts'
import { CommandError } from '../cli/errors.ts'
import { readSecret } from '../cli/input.ts'
import type { CommandIo } from '../cli/io.ts'
import { type ClusterFile, entriesOf, type FileContent } from './format.ts'
import { assertNoProblems } from './problems.ts'

const SECRET_MODE = 0o600

/** Returns the passwords that the file itself contains, by user. */
export function inlinePasswords({ users }: FileContent): Map<string, string> {
  return new Map(
    entriesOf(users).flatMap(([name, { password }]) => (password ? [[name, password]] : []))
  )
}

/**
 * Returns the passwords by user. `path` is that of the cluster file, or `-` for standard input.
 * @throws ClusterFileError for a file that cannot be read, and for a password in a stored file.
 */
export async function readPasswords(
  io: CommandIo,
  file: ClusterFile,
  path: string,
  skipsFiles: boolean
): Promise<Map<string, string>> {
  const passwords = inlinePasswords(file)
  const problems: string[] = []
  for (const [name, { password, passwordFile }] of entriesOf(file.users)) {
    if (password !== undefined && passwordFile !== undefined)
      problems.push(`user ${name}: write password or passwordFile, not both`)
    else if (password !== undefined && path !== '-' && file.origin === 'native')
      problems.push(
        `user ${name}: move the password into a file, and name that with passwordFile. A cluster file with passwords is accepted only from standard input (-f -)`
      )
    if (passwordFile === undefined || skipsFiles) continue
    try {
      const secret = (await readSecret(io, null, resolve(dirname(path), passwordFile)))!
      if (secret.trim() === '') throw new CommandError(`${passwordFile} is blank`)
      passwords.set(name, secret)
    } catch (error) {
      problems.push(
        `user ${name}: passwordFile: ${fileProblem(error, () => '') ?? reasonOf(error)}`
      )
    }
  }
  assertNoProblems(problems)
  return passwords
}

/**
 * Moves the passwords into files in `directory` that only their owner may read. Returns the content
 * with their paths, relative to the directory `base` of the cluster file.
 */
export async function withPasswordFiles(
  { platform: { disk } }: CommandIo,
  content: FileContent,
  directory: string,
  base: string
): Promise<FileContent> {
  await disk.makeDirectory(directory)
  const taken = new Set<string>()
  const users: [string, object][] = []
  for (const [name, { password = '', ...spec }] of entriesOf(content.users)) {
    if (/[\r\n]/.test(password))
      throw new CommandError(`the password of ${name} has a line break, which a file cannot hold`)
    let stem = encodeURIComponent(name)
    // Some file systems ignore case.
    while (taken.has(stem.toLowerCase())) stem += '_'
    taken.add(stem.toLowerCase())
    const path = join(directory, `${stem}.txt`)
    await disk.writeFileAtomic(path, Buffer.from(`${password}\n`), SECRET_MODE)
    users.push([name, { passwordFile: relative(base, path), ...spec }])
  }
  return { ...content, users: Object.fromEntries(users) }
}
