import {
  AclInfo,
  AclInfos,
  AuditEvents,
  GET_AUDIT_TRAIL,
  GET_SECRETS_STATUS,
  KEEP_OLD_SECONDS,
  RENEW_MEMBER_KEY,
  RequestCode,
  SecretsStatus,
  UserInfo,
  UserInfos,
  WITH_PASSWORDS
} from '../../protocol/index.ts'
import { type Decoder, readBody } from '../cluster/bodies.ts'
import type { Fields } from '../cluster/caller.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import type * as Responses from './adminResponses.ts'

/**
 * Manages the users and policies of brokers with `authenticationEnabled=true`. A change on any
 * member of a group is replicated to all of them.
 */
export class AuthAdmin {
  readonly #instance: ClientInstance

  constructor(instance: ClientInstance) {
    this.#instance = instance
  }

  /**
   * AUTH_CREATE_USER (3001).
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  createUser(broker: string, user: Responses.AuthUser): Promise<void> {
    const { username } = user
    return this.#change(broker, RequestCode.AUTH_CREATE_USER, { username }, UserInfo.encode(user))
  }

  /**
   * AUTH_UPDATE_USER (3002). With `keepOldSeconds` (0 to 30 days), LedgerMQ accepts the replaced
   * password for that long from now; otherwise a new password ends it at once.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  updateUser(
    broker: string,
    user: Responses.AuthUser,
    options: { keepOldSeconds?: number | undefined } = {}
  ): Promise<void> {
    const fields = { username: user.username, [KEEP_OLD_SECONDS]: options.keepOldSeconds }
    return this.#change(broker, RequestCode.AUTH_UPDATE_USER, fields, UserInfo.encode(user))
  }

  /**
   * AUTH_DELETE_USER (3003): deletes the user and its policies.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  deleteUser(broker: string, username: string): Promise<void> {
    return this.#change(broker, RequestCode.AUTH_DELETE_USER, { username })
  }

  /**
   * AUTH_GET_USER (3004). Resolves to null if there is no such user.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  user(broker: string, username: string): Promise<Responses.AuthUser | null> {
    return this.#query(broker, RequestCode.AUTH_GET_USER, { username }, UserInfo)
  }

  /**
   * AUTH_LIST_USER (3005): users whose names contain `filter`. A super user gets their passwords
   * unless `withPasswords` is false, which the audit trail records.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async users(
    broker: string,
    filter = '',
    withPasswords = true
  ): Promise<readonly Responses.AuthUser[]> {
    const fields = { filter, [WITH_PASSWORDS]: withPasswords ? null : false }
    return (await this.#query(broker, RequestCode.AUTH_LIST_USER, fields, UserInfos)) ?? []
  }

  /**
   * AUTH_CREATE_ACL (3006): adds to the subject's policies.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  createAcl(broker: string, subject: string, acl: Responses.AuthAcl): Promise<void> {
    return this.#change(broker, RequestCode.AUTH_CREATE_ACL, { subject }, AclInfo.encode(acl))
  }

  /**
   * AUTH_UPDATE_ACL (3007): also adds to the subject's policies.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  updateAcl(broker: string, subject: string, acl: Responses.AuthAcl): Promise<void> {
    return this.#change(broker, RequestCode.AUTH_UPDATE_ACL, { subject }, AclInfo.encode(acl))
  }

  /**
   * AUTH_DELETE_ACL (3008): deletes the subject's policies on one resource, or all without
   * `resource`.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  deleteAcl(broker: string, subject: string, resource?: string): Promise<void> {
    return this.#change(broker, RequestCode.AUTH_DELETE_ACL, { subject, resource })
  }

  /**
   * AUTH_GET_ACL (3009). Resolves to null if the subject has no policies.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  acl(broker: string, subject: string): Promise<Responses.AuthAcl | null> {
    return this.#query(broker, RequestCode.AUTH_GET_ACL, { subject }, AclInfo)
  }

  /**
   * AUTH_LIST_ACL (3010): returns the policies whose subject and resource names contain these
   * strings.
   *
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async acls(
    broker: string,
    subjectFilter = '',
    resourceFilter = ''
  ): Promise<readonly Responses.AuthAcl[]> {
    const fields = { subjectFilter, resourceFilter }
    return (await this.#query(broker, RequestCode.AUTH_LIST_ACL, fields, AclInfos)) ?? []
  }

  /**
   * Returns the latest events of the audit trail, newest first: the changes in the broker's group,
   * or with `denials` those at this broker. `filter` is a text that they must contain; `limit` is 1
   * to 1000, by default 1000. LedgerMQ only.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async auditTrail(
    broker: string,
    query: { denials?: boolean; filter?: string; limit?: number } = {}
  ): Promise<readonly Responses.AuditEvent[]> {
    return (await this.#query(broker, GET_AUDIT_TRAIL, query, AuditEvents))?.events ?? []
  }

  /**
   * Replaces the key with which the members of the broker's group authenticate forwarded requests.
   * LedgerMQ only.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  renewMemberKey(broker: string): Promise<void> {
    return this.#change(broker, RENEW_MEMBER_KEY, {})
  }

  /**
   * Returns which keys encrypt a member's secrets. LedgerMQ only.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async secretsStatus(broker: string): Promise<Responses.SecretsStatus> {
    const { body } = await this.#instance.caller.request(broker, GET_SECRETS_STATUS)
    return readBody(SecretsStatus, body, broker)
  }

  async #change(broker: string, code: number, fields: Fields, body?: Buffer): Promise<void> {
    await this.#instance.caller.request(broker, code, fields, { body: body ?? null })
  }

  async #query<T>(
    broker: string,
    code: number,
    fields: Fields,
    form: Decoder<T>
  ): Promise<T | null> {
    const { body } = await this.#instance.caller.request(broker, code, fields)
    return body === null || body.length === 0 ? null : readBody(form, body, broker)
  }
}
