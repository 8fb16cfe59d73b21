import type { Logger } from '../../platform/index.ts'
import type { Effect, Event, Raft } from '../core/index.ts'
import type { Entry, RaftLog } from '../log/index.ts'
import type { RaftOptions } from '../types.ts'
import type { HandshakeRejection } from '../wire/index.ts'
import type { Applier } from './applier.ts'
import type { CatchUp } from './catchUp.ts'
import type { EntryClock } from './clocks/entryClock.ts'
import type { CommitLatencyTracker } from './commitWatch.ts'
import { type DriverHost, ROLE_LINES, type Role } from './driverHost.ts'
import type { Outgoing } from './outgoing.ts'
import type { Proposer } from './proposer.ts'
import type { Reads } from './reads.ts'
import { serveRepair } from './repairs.ts'
import type { Snapshots } from './snapshots/snapshots.ts'
import { connectPeers } from './transport/peers.ts'
import type { Transport } from './transport/transport.ts'

/** Limits for the entries in memory by which the followers may be ahead of the leader's disk. */
const QUEUED_BYTES_MAX = 32 * 1024 * 1024
const QUEUED_ENTRIES_MAX = 16_384

/** The parts of a node that effects act on. */
export interface EffectParts {
  readonly options: RaftOptions
  readonly host: DriverHost
  readonly core: Raft
  readonly log: RaftLog
  readonly transport: Transport
  readonly applier: Applier
  readonly proposer: Proposer
  readonly reads: Reads
  readonly commits: CommitLatencyTracker
  readonly snapshots: Snapshots
  readonly outgoing: Outgoing
  readonly catchUp: CatchUp
  readonly entryClock: EntryClock
  readonly ended: boolean
  /** Handles an event and everything that follows from it. */
  deliver(event: Event): void
  /** Handles the waiting events. */
  run(): void
  /** Queues an event for the next `run`. */
  push(event: Event): void
  end(reason: string): void
}

/** Executes the core's effects. */
export class Effects {
  /** Number of elections in which this node was a candidate. */
  elections = 0
  #role: Role['role'] = 'follower'
  #term = 0
  /** Log lines since the term changed or a leader was known. */
  readonly #logged = new Set<string>()
  /** The core's rejection of the Hello that it is checking, if any. */
  rejection: HandshakeRejection | null = null
  readonly #parts: EffectParts
  readonly #logger: Logger

  constructor(parts: EffectParts) {
    this.#parts = parts
    this.#logger = parts.options.logger
  }

  /** `received` are the entries that came with the event. */
  execute(effect: Effect, received: readonly Entry[]): void {
    switch (effect.kind) {
      case 'saveHardState':
        this.#saveHardState(effect)
        return
      case 'appendOwn':
        this.#parts.proposer.append(effect)
        this.#parts.commits.appended(effect.index)
        return
      case 'appendReceived': {
        const entries = sliceOf(received, effect.firstIndex, effect.lastIndex)
        this.#parts.log.append(entries, effect.writeSeq)
        this.#parts.entryClock.received(entries.at(-1)!.timeMs)
        return
      }
      case 'cut':
        this.#parts.log.truncate(effect.fromIndex, effect.writeSeq, effect.forgets, effect)
        return
      case 'rewrite':
        this.#rewrite(effect.index, received)
        return
      case 'send':
        this.#parts.outgoing.send(effect)
        return
      case 'readEntries':
        // The request evicts the entries that a deferred append needs.
        this.#parts.outgoing.deferred.release(effect.peer)
        this.#parts.catchUp.request(effect)
        return
      case 'committed':
        this.#parts.log.commitTo(effect.index)
        this.#parts.commits.committed(effect.index)
        this.#parts.outgoing.deferred.committed(effect.index, this.#parts.core.votersBehindCommit())
        this.#parts.applier.commitTo(effect.index)
        this.#parts.snapshots.committed(effect.index)
        if (this.#parts.proposer.hasPendingProposal || this.hasQueueSpace())
          this.#parts.proposer.resume()
        this.#parts.host.committed(effect.index)
        return
      case 'roleChanged':
        this.#roleChanged(effect)
        return
      case 'proposalRefused':
        this.#parts.proposer.rejected(effect.token, effect.reason)
        return
      case 'readReady':
        this.#parts.reads.confirmed(effect.id, effect.index, this.#parts.applier.appliedIndex)
        return
      case 'readFailed':
        this.#parts.reads.failed(effect.id, effect.reason, effect.leaderId)
        return
      case 'transferBegan':
        this.#parts.host.transferBegan()
        return
      case 'transferEnded':
        this.#logger.info(effect.ok ? 'Leadership transferred' : 'Leadership transfer failed', {
          target: effect.target,
          reason: effect.reason
        })
        this.#parts.proposer.resume()
        this.#parts.host.transferEnded(effect)
        return
      case 'membershipEnded':
        this.#parts.host.membershipEnded(effect)
        return
      case 'configurationChanged':
        this.connectPeers()
        this.#parts.host.configurationChanged()
        return
      case 'refuseHello':
        this.rejection = { code: effect.code, remark: effect.remark }
        return
      case 'serveRepair':
        void serveRepair(
          this.#parts.log,
          effect,
          () => this.#parts.core.role === 'leader' && this.#parts.core.term === effect.term,
          (to, message, entries) => {
            if (this.#parts.ended) return
            // The peer repeats its request sooner than a thin link delivers a large entry.
            if (entries.length > 0 && this.#parts.transport.hasReplyBacklog(to)) return
            this.#parts.transport.send(to, message, entries)
            this.#parts.transport.flush()
          }
        )
        return
      case 'saveRecovering':
        // The log reports its own failure.
        this.#parts.log.saveHardState({ recovering: true }).catch(() => {})
        return
      case 'whole':
        this.#parts.log.markIntact().catch((error: Error) => {
          this.#logger.warn('LMQ1041: Could not save the boot id', { cause: error.message })
        })
        return
      case 'offerSnapshot':
        this.#parts.snapshots.request(effect.peer)
        return
      case 'installSnapshot':
        this.#parts.snapshots.install(effect.from, effect.snapshot)
        this.connectPeers()
        return
      case 'dropSnapshot':
        this.#parts.snapshots.receiver.drop(effect.snapshotId)
        return
      case 'switchLog':
        this.#parts.host.switchLog(effect.snapshot)
        return
      case 'report':
        this.#logger[effect.level](effect.text, { group: this.#parts.options.group })
        return
      case 'fatal':
        this.#parts.end(effect.reason)
    }
  }

  /** Keeps streams to exactly the members of the configuration and to the sender of a snapshot. */
  connectPeers(): void {
    const { core, options, transport, snapshots } = this.#parts
    for (const peer of connectPeers(core, options, transport, snapshots.receiver.sourceMember)) {
      this.#parts.catchUp.evict(peer)
      this.#parts.push({ kind: 'linkDown', peer })
    }
  }

  #saveHardState(effect: Extract<Effect, { kind: 'saveHardState' }>): void {
    const { seq, term, vote, clusterId } = effect
    // A node that learned the first configuration from the log saves it here, because the log may
    // be trimmed.
    const learned = clusterId === '' ? null : this.#parts.core.configuration
    const founders = effect.founders ?? learned?.members ?? null
    const patch = { term, vote: vote ?? '', clusterId }
    const withMembers =
      founders === null
        ? patch
        : { ...patch, founders: founders.map(({ id, uid }) => ({ id, uid })) }
    this.#parts.log.saveHardState(withMembers).then(
      () => this.#parts.deliver({ kind: 'hardStateSaved', seq }),
      (error: Error) => this.#storageFailed('hard state', error)
    )
  }

  #rewrite(index: number, received: readonly Entry[]): void {
    const [entry] = sliceOf(received, index, index)
    if (entry === undefined)
      throw new Error(`entry ${index} is to be rewritten but was not received`)
    this.#parts.options.platform.blocks.keep(entry.bytes)
    this.#parts.log
      .writeRepair(index, entry.bytes)
      .catch((error: Error) => this.#storageFailed(`repair of ${index}`, error))
  }

  #storageFailed(operation: string, error: Error): void {
    this.#parts.deliver({ kind: 'storageFailed', reason: `${operation}: ${error.message}` })
  }

  #roleChanged(role: Role): void {
    const { role: name, term, leaderId, ready } = role
    const hasLost = this.#role === 'leader' && name === 'follower'
    this.#role = name
    const line = ready ? 'Leader is ready' : hasLost ? 'Lost leadership' : ROLE_LINES[name]
    if (term !== this.#term || leaderId !== null) this.#logged.clear()
    this.#term = term
    // A partitioned member starts two pre-votes a second.
    const level = this.#logged.has(line) ? 'debug' : 'info'
    this.#logged.add(line)
    this.#logger[level](`${line}, term ${term}`, { leaderId, group: this.#parts.options.group })
    if (name === 'candidate') this.elections += 1
    if (name !== 'leader') {
      this.#parts.outgoing.deferred.releaseAll()
      this.#parts.proposer.drop()
      this.#parts.catchUp.clear()
      this.#parts.commits.reset()
      this.#parts.reads.failAll(leaderId)
    }
    this.#parts.host.roleChanged(role)
    if (ready) this.#parts.proposer.resume()
  }

  /** Returns whether the leader may append more although its disk is behind. */
  hasQueueSpace(): boolean {
    const { log, core } = this.#parts
    return (
      log.queuedBytes < QUEUED_BYTES_MAX && core.lastIndex - core.durableIndex < QUEUED_ENTRIES_MAX
    )
  }

  /** The log has completed all appends and truncations up to `writeSeq`. */
  written(writeSeq: number): void {
    if (this.hasQueueSpace()) this.#parts.proposer.resume()
    this.#parts.push({ kind: 'storageDone', writeSeq })
    this.#parts.run()
  }
}

function sliceOf(
  entries: readonly Entry[],
  firstIndex: number,
  lastIndex: number
): readonly Entry[] {
  const from = firstIndex - (entries[0]?.index ?? 0)
  const to = lastIndex - (entries[0]?.index ?? 0) + 1
  if (from === 0 && to === entries.length) return entries
  return entries.slice(from, to)
}
