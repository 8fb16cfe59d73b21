import { createHmac } from 'node:crypto'
import { protocolRules } from '../access/index.ts'
import { type AccessCheck, GrantedPermissions } from '../gateway/index.ts'
import { LinkError } from './linkError.ts'

/** The text that is signed with a client's password, so that brokers can verify it. */
const SIGNED_TEXT = 'amqp'

export const OVER_QUOTA = 'amqp:resource-limit-exceeded'
export const UNAUTHORIZED = 'amqp:unauthorized-access'

/** Applies the brokers' users and policies to one connection. */
export class Access {
  readonly #check: AccessCheck | null
  readonly #address: string
  readonly #onPermissionLost: (reason: string) => void
  #pass: GrantedPermissions | null = null
  #isClosed: boolean = false

  /**
   * `check`: null if the brokers have no access control. `lost` is called when the user loses a
   * permission that the connection has used.
   */
  constructor(check: AccessCheck | null, address: string, lost: (reason: string) => void) {
    this.#check = check
    this.#address = address
    this.#onPermissionLost = lost
  }

  /** Name of the user; empty without access control. */
  get user(): string {
    return this.#pass?.user ?? ''
  }

  /** Resolves to whether the client knows the user's secret key. */
  async login(user: string, password: string): Promise<boolean> {
    if (this.#check === null) return true
    const signature = createHmac('sha1', password).update(SIGNED_TEXT).digest('hex')
    const claimant = { accessKey: user, signature, signedText: SIGNED_TEXT, address: this.#address }
    const pass = new GrantedPermissions(this.#check, claimant, this.#onPermissionLost)
    try {
      const isKnown = (await pass.rejection({ kind: protocolRules.amqp.open })) === null
      // The response to an earlier login attempt may arrive last.
      if (isKnown && !this.#isClosed) this.#pass ??= pass
      return isKnown
    } finally {
      if (this.#pass !== pass) pass.close()
    }
  }

  /** Rejects with a LinkError if the client lacks the permission. */
  async permit(action: keyof typeof protocolRules.amqp, topic?: string): Promise<void> {
    if (this.#check === null) return
    const reason =
      this.#pass === null
        ? 'the client is not authenticated'
        : await this.#pass.rejection({ kind: protocolRules.amqp[action], topic })
    if (reason !== null) throw new LinkError(reason, { condition: UNAUTHORIZED })
  }

  close(): void {
    this.#isClosed = true
    this.#pass?.close()
  }
}
