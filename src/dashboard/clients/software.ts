import type { ClientConnection } from '../../protocol/index.ts'
import { isOwnClient, languageName, versionName } from '../../protocol/index.ts'

type Client = Pick<ClientConnection, 'language' | 'version' | 'userAgent'>

/** Returns RocketMQ's language and version, or our program's name and version, if it sent one. */
export function softwareOf(client: Client): { language: string; version: string } {
  if (!isOwnClient(client))
    return { language: languageName(client.language), version: versionName(client.version) }
  const [language = '', version = ''] = (client.userAgent || 'ledgermq-client').split('/')
  return { language, version }
}

/** Returns whether a client is that program of ours, such as `ledgermq-proxy`. */
export function isProgram(client: Client, name: string): boolean {
  return isOwnClient(client) && (client.userAgent || 'ledgermq-client').split('/')[0] === name
}

/** Returns the version for a table without a language, so ours is preceded by its name. */
export function versionOf(client: Client): string {
  const { language, version } = softwareOf(client)
  return isOwnClient(client) ? `${language} ${version}`.trim() : version
}
