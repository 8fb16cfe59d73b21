/**
 * The users and policies of RocketMQ 5.3. It keeps them in RocksDB, which only its own library can
 * read. So `migrate check` saves them from the running broker, and the import reads that file.
 */
import { join } from 'node:path'
import { userCommands } from '../../broker/index.ts'
import { type Disk, readText, reasonOf } from '../../platform/index.ts'
import { AclInfo, fileEncodingProblem, UserInfo } from '../../protocol/index.ts'
import type { PutValue } from '../../store/index.ts'
import { SourceError } from './sourceLog.ts'

/** Relative to the directory of the members' files, which is their rocketmqHome. */
export const USERS_FILE = 'rocketmq/users.json'

export interface Users {
  readonly users: Map<string, UserInfo>
  /** By subject. */
  readonly acls: Map<string, AclInfo>
}

export interface SavedUsers {
  readonly path: string
  /** When they were read from RocketMQ, as ISO 8601. */
  readonly time: string
  /** By username. */
  readonly commands: ReadonlyMap<string, readonly PutValue[]>
}

/** `timeMs`: when they were read, ms since 1970. */
export function usersFile({ users, acls }: Users, timeMs: number): string {
  const list = [...users.values()].map(user => ({ user, acl: acls.get(`User:${user.username}`) }))
  return `${JSON.stringify({ time: new Date(timeMs).toISOString(), users: list }, null, 2)}\n`
}

/** Resolves to null if `home` has no such file. Rejects with SourceError if it is invalid. */
export async function readSavedUsers(disk: Disk, home: string): Promise<SavedUsers | null> {
  const path = join(home, USERS_FILE)
  if (!(await disk.exists(path))) return null
  const saved = parse(await readText(disk, path))
  if (typeof saved !== 'string') return { path, ...saved }
  throw new SourceError(`${path} is invalid (${saved}): run mqadmin migrate check again`)
}

/** Returns the reason if the text is invalid. */
function parse(text: string): Omit<SavedUsers, 'path'> | string {
  const problem = fileEncodingProblem(text)
  if (problem !== null) return problem
  try {
    const saved = JSON.parse(text) as { time: string; users: { user: object; acl?: object }[] }
    const commands = saved.users.map(each => {
      const user = UserInfo.decode(JSON.stringify(each.user))
      const acl = each.acl && AclInfo.decode(JSON.stringify(each.acl))
      return [user.username, userCommands(user, acl)] as const
    })
    return { time: saved.time, commands: new Map(commands) }
  } catch (error) {
    // The message of a syntax error quotes the text, which has passwords.
    return error instanceof SyntaxError ? 'it is not JSON' : reasonOf(error)
  }
}

/** Resolves to whether a RocketMQ store has a database of users. */
export function hasUserDatabase(disk: Disk, root: string): Promise<boolean> {
  return disk.exists(join(root, 'config', 'users'))
}
