import {
  AccessField,
  isSameSecret,
  type RemotingCommand,
  RequestCode,
  UserInfo
} from '../protocol/index.ts'
import type { Account } from './account.ts'

/** Returns whether the sender of a request knows this secret key. */
export type SecretVerifier = (secretKey: string, request: RemotingCommand) => boolean

/**
 * Returns the account with the password that the request proves, or null. Every failure does the
 * same work, so that its duration does not reveal whether the account exists.
 */
export function provenAccount(
  account: Account | undefined,
  request: RemotingCommand,
  proof: SecretVerifier
): Account | null {
  if (proof(account?.secretKey ?? '-', request) && account !== undefined) return account
  const previous = account?.previous ?? null
  if (proof(previous?.secretKey ?? '-', request) && previous !== null) return previous
  const repeated = ownNewPassword(request)
  return repeated !== null && isSameSecret(repeated, account?.secretKey ?? '')
    ? (account ?? null)
    : null
}

/**
 * Returns the new password in a request that changes its own account, or null. Tools send it to one
 * broker after another, so the later requests are still signed with the old password.
 */
function ownNewPassword({ code, extFields, body }: RemotingCommand): string | null {
  const signer = extFields?.[AccessField.ACCESS_KEY]
  if (code === RequestCode.UPDATE_AND_CREATE_ACL_CONFIG && extFields?.['accessKey'] === signer)
    return extFields?.['secretKey'] ?? null
  if (code !== RequestCode.AUTH_UPDATE_USER || extFields?.['username'] !== signer) return null
  try {
    return UserInfo.decode(body).password ?? null
  } catch {
    return null
  }
}
