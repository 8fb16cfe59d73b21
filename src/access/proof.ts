import {
  AccessField,
  fieldText,
  isSameSecret,
  type RemotingCommand,
  RequestCode,
  typedRequest,
  UNSIGNED_BODY_BYTES_MAX,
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
function ownNewPassword(request: RemotingCommand): string | null {
  const { code, extFields, body } = request
  const signer = extFields?.[AccessField.ACCESS_KEY]
  if (code === RequestCode.UPDATE_AND_CREATE_ACL_CONFIG) {
    const { accessKey, secretKey = null } = typedRequest(code, request).header
    return accessKey === signer ? secretKey : null
  }
  if (code !== RequestCode.AUTH_UPDATE_USER || fieldText(request, 'username') !== signer)
    return null
  // The signature is wrong, so anybody may have sent the body.
  if (body !== null && body.length > UNSIGNED_BODY_BYTES_MAX) return null
  try {
    return UserInfo.decode(body).password ?? null
  } catch {
    return null
  }
}
