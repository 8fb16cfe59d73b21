import { BoundedMap } from '../../../platform/index.ts'
import {
  type Event,
  type HelloFacts,
  type PeerStatus,
  type Raft,
  RejectCode
} from '../../core/index.ts'
import type { RaftLog } from '../../log/index.ts'
import type { RaftOptions, RaftStatus } from '../../types.ts'
import {
  Capability,
  type HandshakeRejection,
  type Hello,
  type HelloReply,
  OWN_CAPABILITIES,
  type PeerReport,
  STRING_CHARS_MAX,
  WIRE_PROTOCOL,
  WireRejectCode
} from '../../wire/index.ts'

const PROCESS_ID_BYTES = 8
/** How long a node with another log is remembered, ms. It retries twice a second. */
const FOREIGN_NODE_MS = 5_000
const FOREIGN_NODES_MAX = 16
/** Disks whose acknowledgements fit into a string of the Hello. */
const ACKNOWLEDGED_MAX = 32

type Addresses = Pick<Hello, 'brokerAddress' | 'internalAddress'>
type Announced = Pick<
  RaftStatus['peers'][0],
  'diskBytes' | 'stateBytes' | 'settings' | 'capabilities'
>

const UNANNOUNCED: Announced = { diskBytes: 0, stateBytes: 0, settings: '', capabilities: null }

/** Composes this node's Hello, and validates those of others. */
export class Handshakes {
  /** Size of this node's disk; 0 if unknown. */
  diskBytes = 0
  readonly #options: RaftOptions
  readonly #core: Raft
  readonly #submitHello: (event: Event) => HandshakeRejection | null
  readonly #addressChanged: (peerId: string) => void
  readonly #brokerAddresses = new Map<string, string>()
  readonly #announced = new Map<string, Announced>()
  /** Monotonic time of the last Hello of nodes with another log, by their address for clients. */
  readonly #foreignNodes = new Map<string, number>()
  /** By uid. */
  readonly #acknowledged = new BoundedMap<string, { index: number; term: number }>(ACKNOWLEDGED_MAX)
  readonly #processId: string
  readonly #startedMs: number

  /** `submitHello` passes a Hello to the core and returns its rejection; null if it is accepted. */
  constructor(
    options: RaftOptions,
    core: Raft,
    submitHello: (event: Event) => HandshakeRejection | null,
    addressChanged: (peerId: string) => void
  ) {
    this.#options = options
    this.#core = core
    this.#submitHello = submitHello
    this.#addressChanged = addressChanged
    const { clock, random } = options.platform
    this.#processId = random.bytes(PROCESS_ID_BYTES).toString('hex')
    this.#startedMs = clock.monotonicMs()
  }

  /** Returns a member's advertised client address, or null before its Hello. */
  addressOf(id: string): string | null {
    if (id === this.#options.selfId) return this.#ownAddresses().brokerAddress
    return this.#brokerAddresses.get(id) ?? null
  }

  #ownAddresses(): Addresses {
    const { addresses, brokerAddress } = this.#options
    return addresses?.() ?? { brokerAddress, internalAddress: '' }
  }

  #recordAddresses(id: string, { brokerAddress, internalAddress }: Addresses): void {
    this.#options.platform.network.brokerAddresses?.add(brokerAddress, internalAddress, true)
    if (this.#brokerAddresses.get(id) === brokerAddress) return
    this.#brokerAddresses.set(id, brokerAddress)
    this.#addressChanged(id)
  }

  /** Returns what a member has reported with its latest Hello and pong. */
  announcedBy(id: string): Announced {
    return this.#announced.get(id) ?? UNANNOUNCED
  }

  /** Returns what this node reports with each pong. */
  report(): PeerReport {
    const settings = this.#options.settings?.() ?? ''
    // Peers reject longer strings.
    return {
      ...this.#ownAddresses(),
      diskBytes: this.diskBytes,
      settings: settings.length > STRING_CHARS_MAX ? '' : settings
    }
  }

  recordReport(id: string, { diskBytes, settings, ...addresses }: PeerReport): void {
    this.#recordAddresses(id, addresses)
    const known = this.announcedBy(id)
    this.#announced.set(id, { ...known, diskBytes: diskBytes || known.diskBytes, settings })
  }

  /** See `RaftStatus.strangers`. */
  get foreignNodes(): string[] {
    for (const [address, seenMs] of this.#foreignNodes)
      if (this.#options.platform.clock.monotonicMs() - seenMs > FOREIGN_NODE_MS)
        this.#foreignNodes.delete(address)
    return [...this.#foreignNodes.keys()]
  }

  /** Remembers the last committed entry that each follower has acknowledged (R-D16). */
  recordAcknowledged(followers: readonly PeerStatus[], log: Pick<RaftLog, 'termAt'>): void {
    for (const { uid, matchIndex } of followers) {
      const index = Math.min(matchIndex, this.#core.commitIndex)
      const term = log.termAt(index) ?? 0
      const known = this.#acknowledged.get(uid) ?? { index: 0, term: 0 }
      if ((term - known.term || index - known.index) > 0)
        this.#acknowledged.set(uid, { index, term })
    }
  }

  hello(): Hello {
    const { group, segmentBytes, platform } = this.#options
    const facts = this.#core.hello()
    return {
      ...facts,
      ...this.#ownAddresses(),
      memberRole: ROLE_NAMES.indexOf(facts.memberRole),
      protocol: WIRE_PROTOCOL,
      group,
      capabilities: OWN_CAPABILITIES,
      segmentBytes,
      diskBytes: this.diskBytes,
      stateBytes: platform.memory.shares.state.limitBytes,
      processId: this.#processId,
      aliveMs: Math.floor(platform.clock.monotonicMs() - this.#startedMs),
      acknowledged: Array.from(
        this.#acknowledged,
        ([uid, { index, term }]) => `${uid} ${index} ${term}`
      ).join('\n'),
      nonce: '',
      proof: ''
    }
  }

  checkHello(hello: Hello): HandshakeRejection | null {
    const rejection =
      this.#submitHello({ kind: 'hello', peer: hello.nodeId, hello: factsOf(hello) }) ??
      // Checked after the core, which counts it among the bootstrap members, so that the others can
      // bootstrap the group without it.
      this.#checkSegments(hello)
    if (rejection === null) this.#remember(hello)
    else if (
      rejection.code === RejectCode.clusterId &&
      this.foreignNodes.length < FOREIGN_NODES_MAX
    )
      this.#foreignNodes.set(hello.brokerAddress, this.#options.platform.clock.monotonicMs())
    return rejection
  }

  checkReply(peer: string, reply: HelloReply): HandshakeRejection | null {
    const rejection =
      checkVersion(reply) ??
      this.#checkSegments(reply) ??
      this.#submitHello({ kind: 'linkUp', peer, hello: factsOf(reply) })
    if (rejection === null) this.#remember(reply)
    return rejection
  }

  /** Rejects members of other groups, protocols and versions. Comes before all other checks. */
  checkGroup(hello: Hello): HandshakeRejection | null {
    if (hello.protocol !== WIRE_PROTOCOL) {
      const remark = `${hello.nodeId} speaks protocol ${hello.protocol}, expected ${WIRE_PROTOCOL}`
      return { code: WireRejectCode.protocol, remark }
    }
    if (hello.group === this.#options.group) return checkVersion(hello)
    const remark = `${hello.nodeId} belongs to group ${hello.group}, not to ${this.#options.group}`
    return { code: WireRejectCode.group, remark }
  }

  /**
   * Rejects other segment sizes. Entries never straddle two segments, so the logs would diverge at
   * the end of the first one.
   */
  #checkSegments({ nodeId, segmentBytes }: Hello): HandshakeRejection | null {
    const own = this.#options.segmentBytes
    if (segmentBytes === own) return null
    const remark = `mappedFileSizeCommitLog is ${segmentBytes} at ${nodeId} and ${own} at ${this.#options.selfId}, and must be the same at all members: start the one that differs with the others' value and an empty store`
    return { code: WireRejectCode.setting, remark }
  }

  #remember(hello: Hello): void {
    for (const line of hello.acknowledged.split('\n')) {
      const [, uid, index, term] = /^(\S+) (\d{1,15}) (\d{1,15})$/.exec(line) ?? []
      if (uid === this.#core.hello().nodeUid)
        this.#submitHello({ kind: 'acknowledgedBefore', index: Number(index), term: Number(term) })
    }
    const { nodeId, capabilities, stateBytes, diskBytes } = hello
    const { settings } = this.announcedBy(nodeId)
    this.#announced.set(nodeId, { diskBytes, stateBytes, settings, capabilities })
    this.#recordAddresses(nodeId, hello)
  }
}

/** Indexed by the number on the wire. */
const ROLE_NAMES = ['none', 'learner', 'voter'] as const

export function factsOf(hello: Hello): HelloFacts {
  return { ...hello, memberRole: ROLE_NAMES[hello.memberRole] ?? 'none' }
}

/** Rejects a member that lacks the feature level of every log, and would misread entries. */
function checkVersion({ nodeId, capabilities }: Hello): HandshakeRejection | null {
  if ((capabilities & Capability.base) === Capability.base) return null
  const remark = `${nodeId} runs a version without feature level 4: stop all members, and start them with the new version`
  return { code: WireRejectCode.protocol, remark }
}
