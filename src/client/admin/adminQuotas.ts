import {
  QUOTA_KINDS,
  QuotaChange,
  type QuotaKind,
  type QuotaLimits,
  type QuotaList,
  QuotaListBean,
  quotaProblem,
  RequestCode
} from '../../protocol/index.ts'
import { readBody } from '../cluster/bodies.ts'
import { badArgument } from '../errors.ts'
import { AdminPart } from './adminPart.ts'

/**
 * Manages the quotas of accounts. Each broker group has its own quotas and counts its own usage; a
 * change on any member is replicated to all of them.
 */
export class QuotaAdmin extends AdminPart {
  /**
   * Sets limits of an account, or the default ones if `account` is null. Its other limits are
   * unchanged. -1 means no limit, whatever the default is.
   * @throws {@link ClientError} `BAD_ARGUMENT` for an invalid limit; `REFUSED` if the account does
   *   not exist; `CONNECTION` or `TIMEOUT` if the broker does not respond.
   */
  async set(broker: string, account: string | null, limits: QuotaLimits): Promise<void> {
    for (const [kind, limit] of Object.entries(limits)) {
      if (!QUOTA_KINDS.includes(kind as QuotaKind))
        throw badArgument(`${kind} is not one of ${QUOTA_KINDS.join(', ')}`)
      const problem = limit === undefined ? null : quotaProblem(kind as QuotaKind, limit)
      if (problem !== null) throw badArgument(problem)
    }
    await this.#change(broker, account, limits, [])
  }

  /**
   * Removes limits of an account, so that the default ones apply, or default limits if `account` is
   * null. Without `kinds` it removes all of them.
   * @throws {@link ClientError} `REFUSED` if the broker rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  delete(
    broker: string,
    account: string | null,
    kinds: readonly QuotaKind[] = QUOTA_KINDS
  ): Promise<void> {
    return this.#change(broker, account, {}, kinds)
  }

  /**
   * Resolves to the quotas and usage of one account, or of all that have any.
   * @throws {@link ClientError} `REFUSED` if the account does not exist; `CONNECTION` or `TIMEOUT`
   *   if the broker does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async list(broker: string, account?: string): Promise<QuotaList> {
    const { body } = await this.caller.request(broker, RequestCode.GET_QUOTAS, {
      account
    })
    return readBody(QuotaListBean, body, broker)
  }

  async #change(
    broker: string,
    account: string | null,
    set: QuotaLimits,
    unset: readonly QuotaKind[]
  ): Promise<void> {
    if (account === '') throw badArgument('the account is empty: pass null for the default quotas')
    const body = QuotaChange.encode({ account: account ?? '', set, unset: [...unset] })
    await this.caller.request(broker, RequestCode.PUT_QUOTAS, { account }, { body })
  }
}
