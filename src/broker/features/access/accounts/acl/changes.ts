import type { DataVersion, Yaml } from '../../../../../protocol/index.ts'
import { checkKeys, previousUntilMs, splitEntry } from './accounts.ts'
import { AclError } from './error.ts'
import { isPermission } from './permissions.ts'

/** Account fields of an admin's request; null leaves a field unchanged. */
export interface AccountFields {
  readonly accessKey: string
  readonly secretKey: string
  readonly admin: boolean | null
  readonly whiteRemoteAddress: string | null
  readonly defaultTopicPerm: string | null
  readonly defaultGroupPerm: string | null
  readonly topicPerms: readonly string[] | null
  readonly groupPerms: readonly string[] | null
}

export type AclChange =
  | {
      readonly type: 'putAccount'
      readonly account: AccountFields
      /**
       * How long the secret key before the last change stays valid from now, ms. By default, a
       * new key revokes the old one.
       */
      readonly keepOldMs?: number | undefined
    }
  | { readonly type: 'replaceAccount'; readonly accessKey: string; readonly fields: unknown }
  | { readonly type: 'deleteAccount'; readonly accessKey: string }
  | {
      readonly type: 'putWhiteAddresses'
      readonly addresses: readonly string[]
      /** Full path on some member; '' for plain_acl.yml. */
      readonly file: string
    }

/** @throws AclError with RocketMQ's message */
export function checkAccount({
  accessKey,
  secretKey,
  topicPerms,
  groupPerms
}: AccountFields): void {
  checkKeys(accessKey, secretKey)
  for (const entry of [...(topicPerms ?? []), ...(groupPerms ?? [])]) {
    const parts = splitEntry(entry)
    if (parts === null)
      throw new AclError(
        `Parse Resource format error for ${entry}.\nThe expected resource format is 'Res=Perm'. For example: topicA=SUB`
      )
    if (!isPermission(parts[1]))
      throw new AclError(
        `Parse resource permission error for ${entry}.\nThe expected permissions are 'SUB' or 'PUB' or 'SUB|PUB' or 'PUB|SUB'.`
      )
  }
}

/**
 * Returns the file's text with the change and this version; null if nothing changes. Comments are
 * kept.
 */
export function changedText(
  text: string,
  change: AclChange,
  version: DataVersion,
  yaml: Yaml,
  nowMs: number
): string | null {
  const document = yaml.document(text)
  const before = JSON.stringify(document.toJS())
  if (change.type === 'putAccount') putAccount(document, change, nowMs)
  else if (change.type === 'replaceAccount')
    put(document, ['accounts', indexFor(document, change.accessKey)], change.fields)
  else if (change.type === 'deleteAccount') deleteAccount(document, change.accessKey)
  else put(document, ['globalWhiteRemoteAddresses'], change.addresses)
  if (JSON.stringify(document.toJS()) === before) return null
  const { counter, timestamp } = version
  put(document, ['dataVersion'], [{ counter: String(counter), timestamp: String(timestamp) }])
  return document.toString({ lineWidth: 0 })
}

type PutAccount = Extract<AclChange, { type: 'putAccount' }>
type YamlDocument = ReturnType<Yaml['document']>

function put(document: YamlDocument, path: (string | number)[], value: unknown): void {
  document.setIn(path, document.createNode(value))
}

/** Returns the accounts' access keys in order. */
function keysIn(document: YamlDocument): unknown[] {
  const accounts = (document.toJS() as { accounts?: unknown } | null)?.accounts
  return Array.isArray(accounts) ? accounts.map(account => account.accessKey) : []
}

/** Returns the index of an account in the list, or that of the list's end. */
function indexFor(document: YamlDocument, accessKey: string): number {
  const keys = keysIn(document)
  if (keys.length === 0) put(document, ['accounts'], [])
  return keys.includes(accessKey) ? keys.indexOf(accessKey) : keys.length
}

function putAccount(document: YamlDocument, change: PutAccount, nowMs: number): void {
  const { account } = change
  const at = indexFor(document, account.accessKey)
  if (!document.hasIn(['accounts', at])) put(document, ['accounts', at], {})
  else keepOldKey(document, at, change, nowMs)
  for (const [name, value] of Object.entries(account))
    if (value !== null)
      put(document, ['accounts', at, name], typeof value === 'boolean' ? String(value) : value)
}

function keepOldKey(document: YamlDocument, at: number, change: PutAccount, nowMs: number): void {
  const { account, keepOldMs } = change
  const pathOf = (name: string): (string | number)[] => ['accounts', at, name]
  const { secretKey, previousSecretKey, previousValidUntil } = document.toJS().accounts[at]
  const isChanged = secretKey !== account.secretKey
  if (!isChanged && keepOldMs === undefined) return
  // An expired key must not become valid again.
  const isValid = nowMs < previousUntilMs(previousValidUntil ?? '')
  const old = isChanged ? secretKey : isValid && previousSecretKey
  if (old && keepOldMs) {
    put(document, pathOf('previousSecretKey'), old)
    put(document, pathOf('previousValidUntil'), new Date(nowMs + keepOldMs).toISOString())
  } else
    for (const name of ['previousSecretKey', 'previousValidUntil']) document.deleteIn(pathOf(name))
}

function deleteAccount(document: YamlDocument, accessKey: string): void {
  const keys = keysIn(document)
  for (let at = keys.length - 1; at >= 0; at--)
    if (keys[at] === accessKey) document.deleteIn(['accounts', at])
}
