import {
  type Checked,
  type FieldsOf,
  type RequestCode,
  ResponseCode
} from '../../protocol/index.ts'
import type { CallOptions, ResponseOf } from '../cluster/caller.ts'
import type { Requester } from '../cluster/requester.ts'
import { ClientError, isRejection } from '../errors.ts'
import { TtlCache } from '../ttlCache.ts'
import { NameServerAdmin } from './adminNameServer.ts'

/** How long the list of brokers is cached, ms. */
const TTL_MS = 20_000

/** Queries any broker for data that all of them have, such as consumer groups. */
export class AnyBroker {
  readonly #backend: Requester
  readonly #addresses: TtlCache<string[]>

  constructor(backend: Requester) {
    this.#backend = backend
    this.#addresses = new TtlCache(backend.platform.clock, TTL_MS, () => this.#find())
  }

  /**
   * Resolves to the response of the first available broker. Rejects if that broker rejects the
   * request, or if none is reachable.
   */
  async request<C extends RequestCode, F extends FieldsOf<C>>(
    code: C,
    fields: Checked<C, F>,
    options?: CallOptions<C>
  ): Promise<ResponseOf<C>> {
    let failure: unknown = null
    const addresses = await this.#addresses.get('')
    for (const address of [...addresses]) {
      try {
        return await this.#backend.caller.request<C, F>(address, code, fields, options)
      } catch (error) {
        const isSilent = error instanceof ClientError && error.retryable && error.code !== 'REFUSED'
        if (!isSilent && !isRejection(error, ResponseCode.SERVICE_NOT_AVAILABLE)) throw error
        failure = error
        // A silent broker stays listed for two minutes, and would delay every query.
        addresses.push(...addresses.splice(addresses.indexOf(address), 1))
      }
    }
    throw failure
  }

  async #find(): Promise<string[]> {
    const { brokers } = await new NameServerAdmin(this.#backend).clusters()
    // Leaders first: followers may lack the newest data.
    const addresses = [...brokers.values()]
      .flatMap(broker => [...broker.addresses])
      .sort(([a], [b]) => a - b)
      .map(([, address]) => address)
    if (addresses.length === 0)
      throw new ClientError('NO_LEADER', 'no broker is registered at the name server')
    return addresses
  }
}
