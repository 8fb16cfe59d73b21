import { createHmac } from 'node:crypto'
import { protocolRuleOf, protocolRules } from '../access/index.ts'
import type { AccessCheck, AccessWatcher } from '../gateway/index.ts'
import { type Clock, pause } from '../platform/index.ts'
import { Account } from './account.ts'
import { rocketTopicOf } from './names.ts'
import type { MqttSession } from './sessions/session.ts'
import type { Will } from './sessions/will.ts'

const rules = protocolRules.mqtt
/** Maximum number of cached decisions per client, for reading and for publishing each. */
const DECISIONS_MAX = 10_000
/** Pause before retrying a query that no broker responded to, ms. */
const RETRY_PAUSE_MS = 500
/** Base64 of an HmacSHA1. */
const SIGNATURE = /^[A-Za-z0-9+/]{27}=$/

/** Account of all clients if the brokers have no access control. */
const ANONYMOUS = new Account('', null, 0)

/** Applies the brokers' users and policies to MQTT clients. */
export class Access {
  readonly #check: AccessCheck | null
  readonly #clock: Clock
  #isClosed: boolean = false

  /** `check`: null if the brokers have no access control. */
  constructor(check: AccessCheck | null, clock: Clock) {
    this.#check = check
    this.#clock = clock
  }

  /**
   * Resolves to the client's account, null if it is not authenticated. The password is the user's
   * secret key, or the client id signed with it as for apache/rocketmq-mqtt
   * (`HmacSHA1Util.macSignature`).
   */
  async login(
    clientId: string,
    user: { readonly username: string | undefined; readonly password: Buffer | undefined },
    address: string
  ): Promise<Account | null> {
    if (this.#check === null) return ANONYMOUS
    const { username = '', password = Buffer.alloc(0) } = user
    const text = password.toString('utf8')
    const signatures = [createHmac('sha1', text).update(clientId, 'utf8').digest('hex')]
    if (SIGNATURE.test(text)) signatures.unshift(Buffer.from(text, 'base64').toString('hex'))
    const { changes } = this.#check
    for (const signature of signatures) {
      // A password that looks like a signature must not count as a wrong one at each connect.
      const otherSignature = signatures[1]
      const claimant = {
        accessKey: username,
        signature,
        otherSignature,
        signedText: clientId,
        address
      }
      if ((await this.#check.rejection(claimant, { kind: rules.connect })) === null)
        return new Account(username, claimant, changes)
    }
    return null
  }

  /**
   * Resolves to whether the account may use a client id whose session belongs to `user`. Operators
   * may, so that a device can be moved to another user.
   */
  async mayReplace({ name, claimant }: Account, user: string): Promise<boolean> {
    // Sessions without a user predate access control.
    if (this.#check === null || claimant === null || user === '' || user === name) return true
    const kind = rules["connect with another user's client id"]
    return (await this.#check.rejection(claimant, { kind })) === null
  }

  /** Resolves to whether the client's session may outlive its connection. */
  async mayPersist({ claimant }: Account): Promise<boolean> {
    if (this.#check === null || claimant === null) return true
    const kind = rules['connect with a session that lasts']
    return (await this.#check.rejection(claimant, { kind })) === null
  }

  /** Resolves to whether the user who set the will may publish it now. */
  async mayPublishWill({ publication, sender }: Will): Promise<boolean> {
    if (this.#check === null || sender === undefined) return true
    const claimant = { ...sender, isProven: true, signature: '', signedText: '' }
    const topic = rocketTopicOf(publication.topic)
    const permission = { kind: rules['connect with a will'], topic }
    return (await this.#check.rejection(claimant, permission)) === null
  }

  /**
   * Returns null if the client is known to be allowed to publish to the topic. Otherwise resolves
   * to the reason for a rejection, or null.
   */
  publishRejection(
    { claimant, writable }: Account,
    rocketTopic: string
  ): Promise<string | null> | null {
    if (this.#check === null || claimant === null) return null
    if (writable.has(rocketTopic)) return null
    const permission = { kind: rules.publish, topic: rocketTopic }
    return this.#check.rejection(claimant, permission).then(reason => {
      if (reason === null && writable.size < DECISIONS_MAX) writable.add(rocketTopic)
      return reason
    })
  }

  /** Resolves to whether the client may read a RocketMQ topic. Rejects if no broker responds. */
  async mayRead({ claimant, readable }: Account, topic: string): Promise<boolean> {
    if (this.#check === null || claimant === null) return true
    const known = readable.get(topic)
    if (known !== undefined) return known
    const may = (await this.#check.rejection(claimant, { kind: rules.subscribe, topic })) === null
    if (readable.size >= DECISIONS_MAX)
      for (const [name, isAllowed] of readable) if (!isAllowed) readable.delete(name)
    readable.set(topic, may)
    return may
  }

  /** Returns whether the client may read a topic; null if the brokers must be queried. */
  known({ account }: MqttSession, rocketTopic: string): boolean | null {
    // While the client is offline, only positions are recorded. `check` decides when it reconnects.
    if (this.#check === null || account === null) return true
    return account.readable.get(rocketTopic) ?? null
  }

  /** Waits for a broker while the client is connected: a rejection would skip its messages. */
  async check(session: MqttSession, rocketTopic: string): Promise<boolean> {
    for (;;) {
      const { account } = session
      if (account === null || this.#isClosed) return true
      const may = await this.mayRead(account, rocketTopic).catch(() => null)
      if (may !== null) return may
      await pause(this.#clock, RETRY_PAUSE_MS)
    }
  }

  /**
   * Keeps the permissions of a connected client up to date until the returned function is called.
   * Drops a will that it may no longer publish. Calls `lost` if its user was deleted, or may no
   * longer read a topic that it has read.
   */
  watch(session: MqttSession, account: Account, lost: () => void): (() => void) | null {
    const check = this.#check
    const { readable, writable, name } = account
    if (check === null || account.claimant === null) return null
    const claimant = { ...account.claimant, isRecheck: true }
    const watcher: AccessWatcher = {
      review: async () => {
        const { will } = session
        const isKnown = (await check.rejection(claimant, { kind: rules.connect })) === null
        writable.clear()
        const reviewWill = async (): Promise<void> => {
          const keepsWill = will === null || (isKnown && (await this.mayPublishWill(will)))
          if (keepsWill || session.will !== will) return
          session.will = null
          session.isChanged = true
        }
        await reviewWill()
        for (const [topic, isAllowed] of readable) if (!isAllowed) readable.delete(topic)
        const reasons = await Promise.all(
          Array.from(readable.keys(), topic =>
            check.rejection(claimant, { kind: rules.subscribe, topic })
          )
        )
        if (isKnown && reasons.every(reason => reason === null)) return
        // The change that ends the connection may have come after the first check of the will.
        await reviewWill()
        lost()
      }
    }
    check.watch(name, watcher, account.sinceChange)
    return () => check.unwatch(name, watcher)
  }

  close(): void {
    this.#isClosed = true
    this.#check?.close()
  }
}

/** Returns whether clients may send this kind of packet. Others are rejected even for operators. */
export function isAllowedPacket(packet: string): boolean {
  return protocolRuleOf('mqtt', packet) !== 'operate'
}
