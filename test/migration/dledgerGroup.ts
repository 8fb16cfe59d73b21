import { existsSync, readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import type { Test } from 'tap'
import { silentLogger } from '../../src/platform/index.ts'
import { type RemotingCommand, response } from '../../src/protocol/index.ts'
import { RemotingServer } from '../../src/remoting/index.ts'
import { platform } from '../broker/helpers.ts'
import { RecordedLog } from '../broker/recordedLog.ts'
import { RocketMqMaster } from './rocketmqMaster.ts'

const VECTORS = 'test/vectors/store'
const GROUP = 'RaftNode00'
const METADATA = 50_000
const GET = 50_002
const HEADER_BYTES = 48

/** A member of the group, with its port for the others. */
interface Member {
  readonly id: string
  readonly broker: RocketMqMaster
  readonly server: RemotingServer
}

/**
 * A three-member DLedger group that starts with the recorded log of a real one. Its members share
 * the log and serve DLedger client requests.
 */
export class DLedgerGroup {
  readonly log = new RecordedLog(
    [gunzipSync(readFileSync(`${VECTORS}/dledger-data-head.gz`))],
    true
  )
  readonly members: Member[] = []
  #firstIndex = 0
  leaderId: string | null = 'n0'

  static async start(t: Test): Promise<DLedgerGroup> {
    const group = new DLedgerGroup()
    for (const id of ['n0', 'n1', 'n2']) await group.#startMember(t, id)
    const peers = group.members.map(({ id, server }) => `${id}-127.0.0.1:${server.port}`).join(';')
    for (const { broker } of group.members) broker.settings.set('dLegerPeers', peers)
    group.lead('n0')
    return group
  }

  /** Value of rocketmqMaster for a group that copies this one. */
  get addresses(): string {
    return this.members.map(({ broker }) => broker.address).join(';')
  }

  get leader(): RocketMqMaster {
    return this.members.find(({ id }) => id === this.leaderId)!.broker
  }

  /** Next offsets of all queues, except for a topic that was deleted. */
  get ends(): Map<string, number> {
    return new Map([...this.log.ends].filter(([name]) => !name.startsWith('%RETRY%cap_group/')))
  }

  /** Ends the leadership of a member, and lets another one lead. */
  lead(leaderId: string): void {
    this.leaderId = leaderId
    for (const [at, { id, broker }] of this.members.entries()) {
      const isLeader = id === leaderId
      broker.settings.set('brokerRole', isLeader ? 'SYNC_MASTER' : 'SLAVE')
      broker.settings.set('brokerId', isLeader ? '0' : String(at + 1))
    }
  }

  /** Deletes the entries before `index`. */
  trim(index: number): void {
    this.#firstIndex = index
    const minOffset = this.log.records[index]!.at - HEADER_BYTES
    for (const { broker } of this.members) broker.minOffset = minOffset
  }

  async #startMember(t: Test, id: string): Promise<void> {
    const { clock, network } = platform
    const config = (name: string): Buffer | undefined => {
      const path = `${VECTORS}/${name}`
      return existsSync(path) ? readFileSync(path) : undefined
    }
    const broker = new RocketMqMaster(
      { log: this.log, config },
      {
        brokerClusterName: 'RaftCluster',
        brokerName: GROUP,
        enableDLegerCommitLog: 'true',
        dLegerGroup: GROUP,
        dLegerSelfId: id
      }
    )
    await broker.start()
    const server = new RemotingServer({ clock, network, logger: silentLogger, port: 0 })
    server.handle(METADATA, request => this.#respond(id, request, {}))
    server.handle(GET, request => this.#respond(id, request, this.#entry(id, request)))
    await server.start()
    this.members.push({ id, broker, server })
    t.teardown(() => Promise.all([broker.stop(), server.stop()]))
  }

  /** As `handleGet`: of the leader, committed or not. */
  #entry(id: string, { body }: RemotingCommand): object {
    const { beginIndex } = JSON.parse(String(body)) as { beginIndex: number }
    if (id !== this.leaderId) return { code: 404 }
    if (beginIndex < this.#firstIndex) return { code: 419 }
    const record = this.log.records[beginIndex]
    if (record === undefined) return { code: 410 }
    const pos = record.at - HEADER_BYTES
    const bytes = this.log.bytes.subarray(record.at, record.at + record.size)
    const entry = {
      body: bytes.toString('base64'),
      bodyCrc: 0,
      chainCrc: 0,
      channel: 0,
      index: beginIndex,
      magic: 1,
      pos,
      size: HEADER_BYTES + record.size,
      term: this.log.bytes.readInt32BE(pos + 20)
    }
    return { entries: [entry] }
  }

  #respond(id: string, { body }: RemotingCommand, fields: object): RemotingCommand {
    const { group, remoteId } = JSON.parse(String(body)) as { group: string; remoteId: string }
    const isOwn = group === GROUP && remoteId === id
    const base = { code: isOwn ? 200 : 401, group: GROUP, leaderId: this.leaderId, term: -1 }
    return response(200, null, null, Buffer.from(JSON.stringify({ ...base, ...fields })))
  }
}
