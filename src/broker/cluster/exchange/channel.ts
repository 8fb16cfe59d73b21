import { createHmac } from 'node:crypto'
import { PasswordGuesses } from '../../../access/index.ts'
import {
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  requestOf,
  response
} from '../../../protocol/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import type { MetadataRecord } from '../../core/clusterMetadata/index.ts'
import { decrypt, encrypt } from '../../core/secrets/index.ts'
import type { ClusterContext } from '../context.ts'

export interface ExchangeRequest {
  /** Records to merge. */
  readonly records?: readonly MetadataRecord[]
  /** The digest of the digests that the sender expects. */
  readonly digest?: string
  /** Asks for the buckets from `first` on that have other digests than these. */
  readonly digests?: readonly string[]
  readonly first?: number
}

export interface ExchangeResponse {
  readonly isJoining: boolean
  readonly horizons: Readonly<Record<string, number>>
  readonly buckets: readonly { at: number; digest: string; records: MetadataRecord[] }[]
  /** The bucket at which the sender continues; null if no further one differs. */
  readonly next: number | null
}

export interface ReceivedRequest extends ExchangeRequest {
  readonly brokerName: string
  /** The sender's address; null if clients must not use it. */
  readonly address: string | null
  readonly nonce: string
}

/** Two groups cannot exchange metadata until one is upgraded, or else configured. */
export class NoExchangeError extends Error {
  readonly needsUpgrade: boolean

  constructor(message: string, needsUpgrade = false) {
    super(message)
    this.needsUpgrade = needsUpgrade
  }
}

/** Only bounds the wait for a silent group: nothing else waits for an exchange. In ms. */
const TIMEOUT_MS = 30_000
/** Has the length of a key's id. A real id would let anybody test guessed passwords. */
const KEY_ID = 'metadata-v01'
const NONCE_BYTES = 12
const NO_SECRET =
  'no shared secret: give all groups the same access control and innerClientAuthenticationCredentials'

/** Encrypts and authenticates the requests between the leaders of a cluster. */
export class Channel {
  readonly #broker: ClusterContext
  readonly #guesses: PasswordGuesses

  constructor(broker: ClusterContext) {
    this.#broker = broker
    this.#guesses = new PasswordGuesses(broker.platform.clock)
  }

  /**
   * Sends a request with each secret until one is accepted, and notes that one in `to`. Rejects
   * with NoExchangeError, or with another error if a retry may succeed.
   */
  async send(
    to: { readonly name: string; readonly address: string | null; secret: string | null },
    request: ExchangeRequest
  ): Promise<ExchangeResponse> {
    const { client, config, platform, registration, clusterMetadata, sites } = this.#broker
    const { address } = to
    const isListed =
      !clusterMetadata.isJoining &&
      !sites.restored.isOutdated &&
      registration.conflictingAddress === null
    const sent: ReceivedRequest = {
      ...request,
      brokerName: config.settings.brokerName,
      address: isListed ? this.#broker.address : null,
      nonce: platform.random.bytes(NONCE_BYTES).toString('hex')
    }
    const secrets = this.#secrets(request.records !== undefined)
    for (const secret of secrets.sort(
      (a, b) => Number(b === to.secret) - Number(a === to.secret)
    )) {
      if (address === null) throw new Error('no name server lists its leader')
      const body = this.#encrypt(secret, `to ${to.name}`, sent)
      const command = requestOf(RequestCode.EXCHANGE_CLUSTER_METADATA, {}, body)
      const reply = await client.invoke(address, command, TIMEOUT_MS)
      if (reply.code === ResponseCode.NO_PERMISSION) continue
      if (reply.code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED)
        throw new NoExchangeError('its version shares no metadata: upgrade it', true)
      if (reply.code !== ResponseCode.SUCCESS) throw new Error(reply.remark ?? `code ${reply.code}`)
      const text = decrypt(this.#keyOf(secret), sent.nonce, String(reply.body))
      if (text === undefined) break
      to.secret = secret
      return JSON.parse(text) as ExchangeResponse
    }
    throw new NoExchangeError(NO_SECRET)
  }

  /** Resolves to the response, which is a rejection unless the request proves a secret. */
  async receive(
    { body }: RemotingCommand,
    connection: Connection,
    handle: (request: ReceivedRequest) => Promise<ExchangeResponse>
  ): Promise<RemotingCommand> {
    const { config, server } = this.#broker
    // A member that lags may lack the secret, which a new group would take for final.
    this.#broker.term.throwIfEnded()
    const check = async (isChecked: boolean): Promise<RemotingCommand> => {
      if (!isChecked) return response(ResponseCode.SYSTEM_BUSY, 'too many wrong secrets')
      for (const secret of this.#secrets(true)) {
        const text = decrypt(this.#keyOf(secret), `to ${config.settings.brokerName}`, String(body))
        if (text === undefined) continue
        this.#guesses.succeeded(KEY_ID, connection)
        server.identify(connection, connection.account ?? '')
        const request = JSON.parse(text) as ReceivedRequest
        const reply = this.#encrypt(secret, request.nonce, await handle(request))
        return { ...response(ResponseCode.SUCCESS), body: reply }
      }
      this.#guesses.failed(KEY_ID, connection, true)
      return response(ResponseCode.NO_PERMISSION, NO_SECRET)
    }
    if (this.#guesses.allows(KEY_ID, connection)) return await check(true)
    return await new Promise<RemotingCommand>(resolve =>
      this.#guesses.enqueue(KEY_ID, connection, isChecked => resolve(check(isChecked)))
    )
  }

  /**
   * Returns the valid secrets. The configured password may be revoked, or newer than the log of a
   * group that was away, so it serves only to fetch records, unless the account has it too.
   */
  #secrets(revealsRecords: boolean): string[] {
    const { gate, config, clusterMetadata } = this.#broker
    if (!gate.knowsUsers) return ['']
    const inner = config.settings.innerCredentials
    const account = inner === null ? undefined : gate.account(inner.accessKey)
    const valid = account?.isSuper && account.enabled ? account : undefined
    const usesFile = !revealsRecords || (account === undefined && clusterMetadata.isJoining)
    const secrets = new Set([
      valid?.secretKey,
      valid?.previous?.secretKey,
      usesFile ? inner?.secretKey : undefined,
      config.values.raftSecret,
      config.values.raftPreviousSecret
    ])
    return [...secrets].flatMap(secret => secret || [])
  }

  #keyOf(secret: string): Buffer {
    const { clusterName } = this.#broker.config.settings
    return createHmac('sha256', secret).update(`ledgermq metadata ${clusterName}`).digest()
  }

  #encrypt(secret: string, boundTo: string, content: object): Buffer {
    const [key, text] = [this.#keyOf(secret), JSON.stringify(content)]
    return Buffer.from(encrypt(KEY_ID, key, boundTo, text, this.#broker.platform.random))
  }
}
