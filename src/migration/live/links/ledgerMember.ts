import { type CodeOf, parseHostText, RequestCode, requestOf } from '../../../protocol/index.ts'
import type { RemotingClient } from '../../../remoting/index.ts'
import type { LedgerEntry } from '../../files/records.ts'

/**
 * Request and response codes between DLedger's members (`DLedgerRequestCode`,
 * `DLedgerResponseCode`).
 */
const SUCCESS = 200
const INDEX_OUT_OF_RANGE = 410
const INDEX_LESS_THAN_LOCAL_BEGIN = 419
/** DLedger's members time out after 3 s. Entries in flight may take longer on a slow link. */
const TIMEOUT = { idleMs: 3_000, totalMs: 120_000 }

interface LedgerResponse {
  readonly code: number
  readonly leaderId?: string | null
  readonly entries?: readonly (Omit<LedgerEntry, 'body'> & { readonly body: string })[] | null
}

/** Client for a member of a DLedger group, at its port in `dLegerPeers`. */
export class LedgerMember {
  readonly id: string
  readonly address: string
  readonly #group: string
  readonly #client: RemotingClient

  /** `settings` are those of the member's broker at `host`. */
  constructor(host: string, settings: ReadonlyMap<string, string>, client: RemotingClient) {
    this.id = settings.get('dLegerSelfId') ?? ''
    this.#group = settings.get('dLegerGroup') ?? ''
    this.#client = client
    const own = peersOf(settings).find(peer => peer.startsWith(`${this.id}-`)) ?? ''
    const port = parseHostText(own.slice(this.id.length + 1))?.port
    if (port === undefined)
      throw new Error(`dLegerPeers of ${host} does not contain its dLegerSelfId ${this.id}`)
    this.address = `${host}:${port}`
  }

  /** Returns the id of the leader that this member knows; null if there is none. */
  async leaderId(): Promise<string | null> {
    return (await this.#request(RequestCode.DLEDGER_METADATA, {})).leaderId ?? null
  }

  /**
   * Returns an entry of the log, committed or not. Returns `before` if it was deleted, and `behind`
   * if the log ends before it. Rejects if the member is not the leader.
   */
  async entry(index: number): Promise<LedgerEntry | 'before' | 'behind'> {
    const { code, entries } = await this.#request(RequestCode.DLEDGER_GET, { beginIndex: index })
    if (code === INDEX_OUT_OF_RANGE) return 'behind'
    if (code === INDEX_LESS_THAN_LOCAL_BEGIN) return 'before'
    const entry = entries?.[0]
    if (code !== SUCCESS || entry === undefined)
      throw new Error(
        `${this.address} responded to the request for entry ${index} with code ${code}`
      )
    return { ...entry, body: Buffer.from(entry.body, 'base64') }
  }

  async #request(
    code: CodeOf<'DLEDGER_METADATA' | 'DLEDGER_GET'>,
    fields: Readonly<Record<string, number>>
  ): Promise<LedgerResponse> {
    const body = { group: this.#group, remoteId: this.id, ...fields }
    const command = requestOf(code, undefined, Buffer.from(JSON.stringify(body)))
    const response = await this.#client.invoke(this.address, command, TIMEOUT)
    if (response.body === null)
      throw new Error(
        `${this.address} responded with code ${response.code}: ${response.remark ?? ''}`
      )
    return JSON.parse(response.body.toString('latin1')) as LedgerResponse
  }
}

/** Returns `dLegerPeers` as `id-host:port` each. */
export function peersOf(settings: ReadonlyMap<string, string>): string[] {
  return (settings.get('dLegerPeers') ?? '').split(';').filter(peer => peer !== '')
}
