/** Extends a verification from the leader to the other members, any of which may be elected. */
import { crc32 } from 'node:zlib'
import type { MemberQuery, MigrationContext } from '../../broker/index.ts'
import { pause, reasonOf } from '../../platform/index.ts'
import { type Difference, RequestCode, ResponseCode, requestOf } from '../../protocol/index.ts'
import { compareAccess } from '../access/compareAccess.ts'
import { compareAccounts } from '../live/accounts.ts'
import type { Masters } from '../live/masters.ts'
import { splitMessages } from './compareMessages.ts'
import { compareState, type Snapshots } from './compareState.ts'
import { Findings } from './findings.ts'
import { type ReadMessages, type Snapshot, storeReader, storeSnapshot } from './side.ts'
import { SLICE_MESSAGES_MAX } from './slices.ts'

/** How long a connected member may neither catch up nor respond, ms. */
const STALL_MS = 30_000
const POLL_MS = 20

interface MemberState {
  readonly snapshot: Snapshot
  /** Each member reads its accounts and TLS settings from its own files. */
  readonly accounts: readonly Difference[]
}

/** Returns the body of the response to MIGRATION_COMPARE. */
export async function describeCopy(
  broker: MigrationContext,
  masters: Masters,
  { index, topic, queueId = 0, offset = 0, count = 0 }: MemberQuery
): Promise<Buffer> {
  const { store, config } = broker
  if (store.raft.status().appliedIndex < index) return encode(null)
  if (topic === undefined) {
    const snapshot = storeSnapshot(store, config.settings.delayLevelsMs.length)
    const findings = scratchFindings()
    const { broker: master } = await masters.find()
    await compareAccounts(broker, master, findings)
    await compareAccess(broker, master, findings)
    return encode({ snapshot, accounts: findings.report(0).differences })
  }
  let checksum = 0
  const end = offset + Math.min(count, SLICE_MESSAGES_MAX)
  for (let next = offset; next < end; ) {
    const bytes = await storeReader(store)(topic, queueId, next, end - next)
    if (!bytes?.length) break
    checksum = crc32(bytes, checksum)
    next += splitMessages(bytes).length
  }
  return encode(checksum)
}

/** The leader's side. A member that cannot be read is left out, and the findings name it. */
export class OtherMembers {
  readonly #broker: MigrationContext
  readonly #findings: Findings
  readonly #progress: (text: string) => void
  readonly #states = new Map<string, MemberState>()
  /** Members are compared when they have applied this entry. */
  #index = 0

  /** `progress` may throw to end the comparison. */
  constructor(broker: MigrationContext, findings: Findings, progress: (text: string) => void) {
    this.#broker = broker
    this.#findings = findings
    this.#progress = progress
  }

  /** Reads their states once they have all that the leader has now. */
  async read(): Promise<void> {
    const { selfId, members, appliedIndex } = this.#broker.store.raft.status()
    for (const { id } of members) this.#findings.members.add(id)
    const others = members.filter(({ id }) => id !== selfId)
    this.#index = appliedIndex
    await Promise.all(
      others.map(async ({ id }) => {
        const state = await this.#query<MemberState>(id, {})
        if (state !== null) this.#states.set(id, state)
      })
    )
  }

  /** Compares those states with the source, unless they would repeat the leader's differences. */
  compare(source: Omit<Snapshots, 'target'>): void {
    if (this.#findings.differenceCount > 0) return
    for (const [id, { snapshot, accounts }] of this.#states) {
      const own = scratchFindings()
      compareState({ ...source, target: snapshot }, own)
      for (const { kind, subject, text } of [...accounts, ...own.report(0).differences])
        this.#findings.differ(kind, subject, `${text} (on ${id})`)
    }
  }

  /** Returns a reader of the leader's store that compares each result with the members' stores. */
  reader(): ReadMessages {
    const read = storeReader(this.#broker.store)
    return async (topic, queueId, offset, countMax) => {
      const bytes = await read(topic, queueId, offset, countMax)
      if (!bytes?.length || this.#states.size === 0) return bytes
      const [count, expected] = [splitMessages(bytes).length, crc32(bytes)]
      const compare = async (id: string): Promise<void> => {
        const checksum = await this.#query<number>(id, { topic, queueId, offset, count })
        if (checksum === null || checksum === expected) return
        const text = `offsets ${offset} to ${offset + count - 1} differ in the copy (on ${id})`
        this.#findings.differ('message', `${topic}/${queueId}`, text)
      }
      await Promise.all([...this.#states.keys()].map(compare))
      return bytes
    }
  }

  /** Resolves to null if the member is left out. */
  async #query<T>(id: string, fields: Partial<MemberQuery>): Promise<T | null> {
    const { store, members, platform } = this.#broker
    const { clock } = platform
    const index = this.#index
    let reason = 'it does not catch up'
    let [reached, movedMs] = ['', clock.monotonicMs()]
    while (clock.monotonicMs() - movedMs < STALL_MS) {
      const member = store.raft.status().members.find(each => each.id === id)
      if (member?.connected !== true) return this.#omit(id, 'it is not connected')
      if (member.matchIndex >= index) {
        const request = requestOf(RequestCode.MIGRATION_COMPARE, { ...fields, index })
        try {
          const response = await members.invoke(member.brokerAddress, request, STALL_MS)
          if (response.code !== ResponseCode.SUCCESS) return this.#omit(id, `${response.remark}`)
          const result = decode(response.body) as T | null
          if (result !== null) return result
        } catch (error) {
          reason = reasonOf(error)
        }
      } else {
        const position = `${member.matchIndex} ${member.catchUp?.percent}`
        if (position !== reached) [reached, movedMs] = [position, clock.monotonicMs()]
      }
      this.#progress('waiting for the other members')
      await pause(clock, POLL_MS)
    }
    return this.#omit(id, reason)
  }

  #omit(id: string, reason: string): null {
    this.#states.delete(id)
    this.#findings.omitMember(id, reason)
    return null
  }
}

function scratchFindings(): Findings {
  return new Findings({ source: '', target: '', timeMs: 0, depth: 'sample' })
}

function encode(value: MemberState | number | null): Buffer {
  return Buffer.from(
    JSON.stringify(value, (_, each) => (each instanceof Map ? { $map: [...each] } : each))
  )
}

function decode(body: Buffer | null): unknown {
  return JSON.parse(String(body), (_, each) =>
    Array.isArray(each?.$map) ? new Map(each.$map) : each
  )
}
