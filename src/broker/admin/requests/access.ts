import {
  accessQueryRules,
  type Origin,
  protocolPermissions,
  type SecretVerifier,
  type Sender,
  senderOf
} from '../../../access/index.ts'
import {
  AccessField,
  AccessQuery,
  AccessUpdates,
  CHECK_ACCESS,
  DataVersion,
  encodeHost,
  fileVersionsText,
  isTextSignedWith,
  optionalInt,
  optionalText,
  parseHostText,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  request as remotingRequest,
  requiredText,
  response,
  YamlError
} from '../../../protocol/index.ts'
import type { Handler, HandlerResult } from '../../core/handler.ts'
import { type AclChange, AclError } from '../../security/acl/index.ts'
import type { SecurityContext } from '../../security/context.ts'
import { INVALID_KEEP_OLD, keepOldMsOf } from './keepOld.ts'
import { success, systemError } from './rejections.ts'

/**
 * Response codes of failed account changes in RocketMQ 4.9. 5.3 has neither these requests nor the
 * codes.
 */
const FAILED = { updateAccount: 209, deleteAccount: 210, updateWhiteAddresses: 211 } as const

const ACL_DISABLED = 'this broker has no access control: aclEnable is false'

/**
 * Creates a handler that changes all members' files. `changeOf` may throw ProtocolError for a
 * missing field.
 */
function aclChangeHandler(
  code: number,
  failedCode: number,
  changeOf: (request: RemotingCommand) => AclChange
): Handler<SecurityContext> {
  return {
    code,
    needsLeader: true,
    async handle(request, caller, broker) {
      if (broker.access === null) return response(failedCode, ACL_DISABLED)
      try {
        await broker.access.change(broker.term, changeOf(request))
        broker.logger.info('Access control was changed', { code, by: caller.address })
        return success()
      } catch (error) {
        if (error instanceof AclError || error instanceof YamlError)
          return response(failedCode, error.message)
        throw error
      }
    }
  }
}

/** Reads a comma-separated field; null if it is missing, which leaves the old value. */
function list(request: RemotingCommand, name: string): string[] | null {
  const text = optionalText(request.extFields, name)
  return text === null ? null : text.split(',').filter(part => part.trim() !== '')
}

const updateAccount = aclChangeHandler(
  RequestCode.UPDATE_AND_CREATE_ACL_CONFIG,
  FAILED.updateAccount,
  request => {
    const fields = request.extFields
    const keepOldMs = keepOldMsOf(request)
    if (keepOldMs === null) throw new AclError(INVALID_KEEP_OLD)
    return {
      type: 'putAccount',
      keepOldMs,
      account: {
        accessKey: optionalText(fields, 'accessKey') ?? '',
        secretKey: optionalText(fields, 'secretKey') ?? '',
        whiteRemoteAddress: optionalText(fields, 'whiteRemoteAddress'),
        admin: optionalText(fields, 'admin')?.toLowerCase() === 'true',
        defaultTopicPerm: optionalText(fields, 'defaultTopicPerm') || null,
        defaultGroupPerm: optionalText(fields, 'defaultGroupPerm') || null,
        topicPerms: list(request, 'topicPerms'),
        groupPerms: list(request, 'groupPerms')
      }
    }
  }
)

const deleteAccount = aclChangeHandler(
  RequestCode.DELETE_ACL_CONFIG,
  FAILED.deleteAccount,
  request => ({
    type: 'deleteAccount',
    accessKey: requiredText(request.extFields, 'accessKey')
  })
)

const updateWhiteAddresses = aclChangeHandler(
  RequestCode.UPDATE_GLOBAL_WHITE_ADDRS_CONFIG,
  FAILED.updateWhiteAddresses,
  request => ({
    type: 'putWhiteAddresses',
    addresses: list(request, 'globalWhiteAddrs') ?? [],
    file: optionalText(request.extFields, 'aclFileFullPath') ?? ''
  })
)

/** GET_BROKER_CLUSTER_ACL_INFO (52): versions of this member's files. */
const accessVersions: Handler<SecurityContext> = {
  code: RequestCode.GET_BROKER_CLUSTER_ACL_INFO,
  needsLeader: false,
  handle(_request, _caller, broker) {
    if (broker.access === null) return systemError(ACL_DISABLED)
    const versions = broker.access.versions()
    const [main] = versions.values()
    const { clusterName, brokerName } = broker.config.settings
    return response(ResponseCode.SUCCESS, null, {
      clusterName,
      brokerName,
      brokerAddr: broker.address,
      version: String(DataVersion.encode(main!)),
      allAclFileVersion: fileVersionsText(versions)
    })
  }
}

export const accessAdminHandlers: readonly Handler<SecurityContext>[] = [
  updateAccount,
  deleteAccount,
  updateWhiteAddresses,
  accessVersions
]

/**
 * CHECK_ACCESS: applies this broker's users and policies to a client of a proxy or gateway, and
 * reports its quotas, and which users have changed. With the field `client`, the connection acts
 * for that client from now on.
 */
export const checkAccess: Handler<SecurityContext> = {
  code: CHECK_ACCESS,
  needsLeader: false,
  handle(request, { connection }, broker) {
    const { extFields, body } = request
    const client = parseHostText(extFields?.['client'] ?? '')
    if (client !== null) {
      const denial = broker.gate.checkPermissions(
        senderOf(request, connection),
        broker.gate.operating
      )
      if (denial !== null) return denial
      connection.actFor(client.address, client.port, false)
    }
    if (extFields?.['demands'] !== undefined) broker.gate.expectEnforcement()
    const query = body !== null && body.length > 0 ? AccessQuery.decode(body) : null
    const respond = (rejection: RemotingCommand | null): RemotingCommand => {
      const since = optionalInt(extFields, 'since') ?? 0
      const updates = broker.accountChanges.changesSince(since, broker.quotas.version)
      const usage = broker.quotas.of(query?.accessKey ?? '')
      const fields =
        rejection !== null
          ? { refusal: rejection.remark ?? 'permission denied' }
          : usage && { quotas: JSON.stringify(usage.finiteLimits) }
      return response(ResponseCode.SUCCESS, null, fields, AccessUpdates.encode(updates))
    }
    const rejection = query && rejectionOf(query, senderOf(request, connection), broker)
    return rejection instanceof Promise ? rejection.then(respond) : respond(rejection)
  }
}

function rejectionOf(
  { accessKey, address, code, fields, isProven, isRecheck, signedText, ...query }: AccessQuery,
  proxy: Sender,
  { gate, accountChanges }: SecurityContext
): HandlerResult {
  // Other users could guess passwords without a pause, by naming ever new addresses.
  const isOperator = gate.allows(proxy, gate.operating[0]!)
  const claimed = isRecheck === true ? null : address
  const origin: Origin = {
    guessesFrom: isProven === true ? null : isOperator ? claimed : proxy.origin.remoteHost,
    connectionKey: isOperator && query.port !== undefined ? `${address} ${query.port}` : undefined,
    remoteHost: address,
    remoteHostBytes: encodeHost(address, 0),
    remoteAddress: address
  }
  const clientRequest = remotingRequest(code, {
    ...Object.fromEntries(fields),
    ...(accessKey === '' ? {} : { [AccessField.ACCESS_KEY]: accessKey })
  })
  const proof: SecretVerifier = secretKey =>
    isProven === true ||
    [query.signature, query.otherSignature ?? ''].some(signature =>
      isTextSignedWith(secretKey, signedText, signature)
    )
  return gate.throttled(clientRequest, origin, () => {
    accountChanges.recordQuery(accessKey, origin.remoteHostBytes)
    const rejection = gate.rejection(clientRequest, origin, proof, accessQueryRules)
    const sender = senderOf(clientRequest, origin)
    if (rejection !== null || code !== protocolPermissions.use.code || gate.isClient(sender))
      return rejection
    return gate.reject(sender, `User:${accessKey} has no permission for any topic.`)
  })
}
