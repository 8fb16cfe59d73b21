import {
  accessQueryRules,
  protocolPermissions,
  type SecretVerifier
} from '../../../access/index.ts'
import {
  AccessField,
  AccessQuery,
  DataVersion,
  encodeHost,
  fileVersionsText,
  isNumeric,
  isTextSignedWith,
  type Origin,
  ProtocolError,
  parseHostText,
  type RemotingCommand,
  request as remotingRequest,
  response,
  responseTo,
  type Sender,
  senderOf,
  YamlError
} from '../../../protocol/index.ts'
import { CLUSTER } from '../../../store/index.ts'
import type { Handle, HandlerResult, Handlers } from '../../core/handler.ts'
import {
  type AccessControl,
  type AclChange,
  AclError
} from '../../features/access/accounts/acl/index.ts'
import type { SecurityContext } from '../../features/access/accounts/context.ts'
import type { MetadataKind } from '../../features/cluster/clusterMetadata/index.ts'
import { INVALID_KEEP_OLD, keepOldMsOf } from './keepOld.ts'
import { success, systemError } from './rejections.ts'

/**
 * Response codes of failed account changes in RocketMQ 4.9. 5.3 has neither these requests nor the
 * codes.
 */
const FAILED = { updateAccount: 209, deleteAccount: 210, updateWhiteAddresses: 211 } as const

const ACL_DISABLED = 'this broker has no access control: aclEnable is false'

const ACCOUNT = 'account'
const WHITELIST = 'whitelist'

/** Returns the kinds of cluster metadata of 4.x: accounts, and the main file's white addresses. */
export function accountKinds({ access, clusterMetadata }: SecurityContext): MetadataKind[] {
  if (access === null) return []
  // Operators also edit the files.
  access.onChange(() => clusterMetadata.peers?.rescan(ACCOUNT))
  const accounts: MetadataKind = {
    name: ACCOUNT,
    grantsAccess: true,
    keys: () => access.names(),
    read: accessKey => access.accountText(accessKey),
    write: (accessKey, value, commit) =>
      value === null
        ? access.change({ type: 'deleteAccount', accessKey }, commit)
        : access.change({ type: 'replaceAccount', accessKey, fields: JSON.parse(value) }, commit)
  }
  const whitelist: MetadataKind = {
    name: WHITELIST,
    grantsAccess: true,
    // Until a request sets them, the addresses may be those of each group's own network.
    keys: () => [],
    read: () => JSON.stringify(access.whiteTexts()),
    write: (_, value, commit) =>
      access.change(
        { type: 'putWhiteAddresses', addresses: JSON.parse(value ?? '[]'), file: '' },
        commit
      )
  }
  return [accounts, whitelist]
}

function changeAccess(
  { term, clusterMetadata }: SecurityContext,
  access: AccessControl,
  change: AclChange
): Promise<void> {
  const deletes = change.type === 'deleteAccount'
  const [kind, key] =
    change.type === 'putWhiteAddresses'
      ? [WHITELIST, 'global']
      : [ACCOUNT, change.type === 'putAccount' ? change.account.accessKey : change.accessKey]
  return clusterMetadata.changeWith(
    term,
    { kind, key, deletes },
    commit => {
      const isDone = deletes && !access.find(key) && clusterMetadata.isFromOtherGroup(kind, key)
      return isDone ? Promise.resolve() : access.change(change, commit)
    },
    CLUSTER
  )
}

/**
 * Creates a handler that changes all members' files. `changeOf` may throw ProtocolError for a
 * missing field.
 */
function aclChange<Request extends RemotingCommand>(
  failedCode: number,
  changeOf: (request: Request) => AclChange
): Handle<Request, SecurityContext> {
  return async (request, caller, broker) => {
    if (broker.access === null) return response(failedCode, ACL_DISABLED)
    try {
      await changeAccess(broker, broker.access, changeOf(request))
      broker.logger.info('Access control was changed', { code: request.code, by: caller.address })
      return success()
    } catch (error) {
      if (error instanceof AclError || error instanceof YamlError)
        return response(failedCode, error.message)
      throw error
    }
  }
}

/** Reads a comma-separated field; null if it is missing, which leaves the old value. */
function list(text: string | undefined): string[] | null {
  return text?.split(',').filter(part => part.trim() !== '') ?? null
}

export const accessAdminHandlers: Handlers<SecurityContext> = {
  /** Versions of this member's files. */
  GET_BROKER_CLUSTER_ACL_INFO(request, _caller, broker) {
    if (broker.access === null) return systemError(ACL_DISABLED)
    const versions = broker.access.versions()
    const [main] = versions.values()
    const { clusterName, brokerName } = broker.config.settings
    return responseTo(request, {
      clusterName,
      brokerName,
      brokerAddr: broker.address,
      version: String(DataVersion.encode(main!)),
      allAclFileVersion: fileVersionsText(versions)
    })
  },

  UPDATE_AND_CREATE_ACL_CONFIG: aclChange(FAILED.updateAccount, ({ header }) => {
    const keepOldMs = keepOldMsOf(header.keepOldSeconds)
    if (keepOldMs === null) throw new AclError(INVALID_KEEP_OLD)
    const account = {
      accessKey: header.accessKey ?? '',
      secretKey: header.secretKey ?? '',
      whiteRemoteAddress: header.whiteRemoteAddress ?? null,
      admin: header.admin ?? null,
      defaultTopicPerm: header.defaultTopicPerm || null,
      defaultGroupPerm: header.defaultGroupPerm || null,
      topicPerms: list(header.topicPerms),
      groupPerms: list(header.groupPerms)
    }
    return { type: 'putAccount', keepOldMs, account }
  }),

  DELETE_ACL_CONFIG: aclChange(FAILED.deleteAccount, ({ header }) => ({
    type: 'deleteAccount',
    accessKey: header.accessKey
  })),

  UPDATE_GLOBAL_WHITE_ADDRS_CONFIG: aclChange(FAILED.updateWhiteAddresses, ({ header }) => ({
    type: 'putWhiteAddresses',
    addresses: list(header.globalWhiteAddrs) ?? [],
    file: header.aclFileFullPath ?? ''
  }))
}

/**
 * CHECK_ACCESS: applies this broker's users and policies to a client of a proxy or gateway, and
 * reports its quotas, and which users have changed. With the field `client`, the connection acts
 * for that client from now on.
 */
export const checkAccess: Handlers<SecurityContext> = {
  CHECK_ACCESS(request, { connection }, broker) {
    const { header, body } = request
    const sender = senderOf(request, connection)
    const client = parseHostText(header.client ?? '')
    if (client !== null) {
      const denial = broker.gate.checkPermissions(sender, broker.gate.operating)
      if (denial !== null) return denial
      if (!isNumeric(client.address))
        throw new ProtocolError('LMQ_BAD_HEADER', 'the field client has no IP address')
      connection.actFor(client.address, client.port, false)
    }
    if (header.demands !== undefined) broker.gate.expectEnforcement()
    const query = body !== null && body.length > 0 ? AccessQuery.decode(body) : null
    const respond = (rejection: RemotingCommand | null): RemotingCommand => {
      const { since = 0, poller: name, sequence = 0, epoch } = header
      // Any other account could block a confirmation, or give one in the name of a gateway.
      if (name !== undefined && broker.gate.allows(sender, broker.gate.operating[0]!))
        broker.accountChanges.recordPoll(connection, { name, sequence, epoch, since })
      const updates = broker.accountChanges.changesSince(since, broker.quotas.version)
      const usage = broker.quotas.of(query?.accessKey ?? '')
      const fields =
        rejection !== null
          ? { refusal: rejection.remark ?? 'permission denied' }
          : usage && { quotas: JSON.stringify(usage.finiteLimits) }
      return responseTo(request, { ...fields, strictness: broker.gate.strictness }, updates)
    }
    const rejection = query && rejectionOf(query, sender, broker)
    return rejection instanceof Promise ? rejection.then(respond) : respond(rejection)
  }
}

/**
 * Returns the request about which a server asks, its client, and the check of its signature.
 * @throws ProtocolError if the query has no valid address.
 */
export function queriedRequest(query: AccessQuery): {
  request: RemotingCommand
  origin: Origin
  proof: SecretVerifier
} {
  const { accessKey, address, code, fields, signedText } = query
  if (!isNumeric(address))
    throw new ProtocolError('LMQ_BAD_BODY', "the query's address is not an IP address")
  return {
    request: remotingRequest(code, {
      ...Object.fromEntries(fields),
      ...(accessKey === '' ? {} : { [AccessField.ACCESS_KEY]: accessKey })
    }),
    origin: {
      remoteHost: address,
      remoteHostBytes: encodeHost(address, 0),
      remoteAddress: address
    },
    proof: secretKey =>
      query.isProven === true ||
      [query.signature, query.otherSignature ?? ''].some(signature =>
        isTextSignedWith(secretKey, signedText, signature)
      )
  }
}

function rejectionOf(
  query: AccessQuery,
  proxy: Sender,
  { gate, accountChanges }: SecurityContext
): HandlerResult {
  const { accessKey, address, code, isProven, isRecheck } = query
  const { request: clientRequest, origin: client, proof } = queriedRequest(query)
  // Other users could guess passwords without a pause, by naming ever new addresses.
  const isOperator = gate.allows(proxy, gate.operating[0]!)
  const claimed = isRecheck === true ? null : address
  const origin: Origin = {
    guessesFrom: isProven === true ? null : isOperator ? claimed : proxy.origin.remoteHost,
    connectionKey: isOperator && query.port !== undefined ? `${address} ${query.port}` : undefined,
    ...client
  }
  return gate.throttled(clientRequest, origin, () => {
    accountChanges.recordQuery(accessKey, origin.remoteHostBytes)
    const rejection = gate.rejection(clientRequest, origin, proof, accessQueryRules)
    const sender = senderOf(clientRequest, origin)
    if (rejection !== null || code !== protocolPermissions.use.code || gate.isClient(sender))
      return rejection
    return gate.reject(sender, `User:${accessKey} has no permission for any topic.`)
  })
}
