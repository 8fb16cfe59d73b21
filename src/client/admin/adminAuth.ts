import {
  type BodyOf,
  type Checked,
  type FieldsOf,
  RequestCode,
  type ResponseBodyOf
} from '../../protocol/index.ts'
import { AdminPart } from './adminPart.ts'
import type * as Responses from './adminResponses.ts'

/**
 * Manages the users and policies of brokers with `authenticationEnabled=true`. A change on any
 * member of a group is replicated to all of them.
 */
export class AuthAdmin extends AdminPart {
  /**
   * AUTH_CREATE_USER (3001).
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  createUser(broker: string, user: Responses.AuthUser): Promise<void> {
    const { username } = user
    return this.#change(broker, RequestCode.AUTH_CREATE_USER, { username }, user)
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
    const fields = { username: user.username, keepOldSeconds: options.keepOldSeconds }
    return this.#change(broker, RequestCode.AUTH_UPDATE_USER, fields, user)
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
    return this.#query(broker, RequestCode.AUTH_GET_USER, { username })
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
    const fields = { filter, withPasswords: withPasswords ? null : false }
    return (await this.#query(broker, RequestCode.AUTH_LIST_USER, fields)) ?? []
  }

  /**
   * AUTH_CREATE_ACL (3006): adds to the subject's policies.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  createAcl(broker: string, subject: string, acl: Responses.AuthAcl): Promise<void> {
    return this.#change(broker, RequestCode.AUTH_CREATE_ACL, { subject }, acl)
  }

  /**
   * AUTH_UPDATE_ACL (3007): also adds to the subject's policies.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  updateAcl(broker: string, subject: string, acl: Responses.AuthAcl): Promise<void> {
    return this.#change(broker, RequestCode.AUTH_UPDATE_ACL, { subject }, acl)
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
    return this.#query(broker, RequestCode.AUTH_GET_ACL, { subject })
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
    return (await this.#query(broker, RequestCode.AUTH_LIST_ACL, fields)) ?? []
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
    return (await this.#query(broker, RequestCode.GET_AUDIT_TRAIL, query))?.events ?? []
  }

  /**
   * Replaces the key with which the members of the broker's group authenticate forwarded requests.
   * LedgerMQ only.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  renewMemberKey(broker: string): Promise<void> {
    return this.#change(broker, RequestCode.RENEW_MEMBER_KEY, {})
  }

  /**
   * Returns which keys encrypt a member's secrets, and which replaced ones it accepts. With a
   * `username`, the member also asks its name servers about that account. LedgerMQ only.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async secretsStatus(broker: string, username?: string): Promise<Responses.SecretsStatus> {
    return await this.caller.query(broker, RequestCode.GET_SECRETS_STATUS, { username })
  }

  async #change<C extends RequestCode, F extends FieldsOf<C>>(
    broker: string,
    code: C,
    fields: Checked<C, F>,
    body: BodyOf<C> | null = null
  ): Promise<void> {
    await this.caller.request<C, F>(broker, code, fields, { body })
  }

  async #query<C extends RequestCode, F extends FieldsOf<C>>(
    broker: string,
    code: C,
    fields: Checked<C, F>
  ): Promise<ResponseBodyOf<C> | null> {
    const response = await this.caller.request<C, F>(broker, code, fields)
    return response.body?.length ? response.decodeBody() : null
  }
}
