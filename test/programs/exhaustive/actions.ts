/** Everything that can happen to a group in one step of the search. */
import type { MembershipChange } from '../../../src/raft/core/index.ts'
import { type Group, IDS } from './group.ts'

export interface Action {
  /** Appears in traces, and in the prefixes of scenarios. */
  readonly name: string
  /** Whether the search of this scenario tries it. A prefix may use any action. */
  readonly isSearched: boolean
  /** Whether a healthy group performs it without waiting for a timer. */
  readonly isPrompt: boolean
  /** Returns false if it is not possible now; the group must then be loaded again. */
  readonly run: () => boolean
}

export const CHANGES = {
  remove: id => ({ op: 'remove', id }),
  demote: id => ({ op: 'update', id, raftAddress: null, priority: -1 }),
  promote: id => ({ op: 'update', id, raftAddress: null, priority: 0 })
} satisfies Record<string, (id: string) => MembershipChange>

/** No scenario has more unsynced entries in one log. */
export const UNSYNCED_MAX = 5
const ENTRY_BYTES = 100

function action(name: string, isSearched: boolean, run: () => boolean): Action {
  return { name, isSearched, isPrompt: false, run }
}

function prompt(name: string, run: () => boolean): Action {
  return { name, isSearched: true, isPrompt: true, run }
}

export function actionsOf(group: Group): Action[] {
  const { scenario, table } = group
  const checkpoint = table.number({ kind: 'checkpoint' })
  const useProposal = group.budget(scenario.proposals ?? 0)
  const useChange = group.budget(1)
  return [
    ...IDS.flatMap((_, at) => [
      ...IDS.flatMap((_, to) => (to === at ? [] : networkActions(group, at, to))),
      ...leaderActions(group, at, useProposal, useChange),
      ...restarts(group, at)
    ]),
    action('deliver late', scenario.delays !== undefined, () => group.deliverLate()),
    // A power loss may keep any part of what is unsynced, so the search needs no syncs.
    action('sync', false, () => IDS.every((_, at) => group.step(at, checkpoint)))
  ]
}

function networkActions(group: Group, from: number, to: number): Action[] {
  const { members, scenario } = group
  const pair = `n${from} n${to}`
  const delays = scenario.delays !== undefined
  // In the last term, an intact member's poll could only lead beyond the bounds.
  const mayPoll = (): boolean =>
    members[from]!.term < scenario.lastTerm || members[from]!.isRecovering
  return [
    prompt(`send ${pair}`, () => group.send(from, to, 'delivered')),
    prompt(`connect ${pair}`, () => group.connect(from, to)),
    action(`send ${pair}, response lost`, true, () => group.send(from, to, 'lost')),
    action(`send ${pair}, response delayed`, delays, () => group.send(from, to, 'delayed')),
    action(`delay ${pair}`, delays, () => group.delayRequest(from, to)),
    action(`poll ${pair}`, true, () => mayPoll() && group.poll(from, to) !== null)
  ]
}

function leaderActions(
  group: Group,
  at: number,
  useProposal: () => boolean,
  useChange: () => boolean
): Action[] {
  const { table, members, scenario } = group
  const run = (input: Parameters<typeof table.number>[0], use = () => true): (() => boolean) => {
    const numbered = table.number(input)
    return () => members[at]!.role === 'leader' && use() && !group.step(at, numbered).isRejected
  }
  const proposal = { kind: 'propose', entryKind: 1, sizeBytes: ENTRY_BYTES, token: 1 } as const
  // A leader that is to lose its vote would transfer leadership instead (R-M5).
  const others = IDS.filter(id => id !== `n${at}`)
  const changes = Object.entries(CHANGES).flatMap(([verb, changeOf]) =>
    others.map(id =>
      action(
        `${verb} ${id} by n${at}`,
        scenario.change === `${verb} ${id}`,
        run({ kind: 'changeMembership', requestId: 1, change: changeOf(id) }, useChange)
      )
    )
  )
  const write = run({ kind: 'write' })
  return [
    action(`step down n${at}`, true, run({ kind: 'timeout', peer: null })),
    prompt(`write n${at}`, () => members[at]!.hasWrites && write()),
    action(`propose n${at}`, scenario.proposals !== undefined, run(proposal, useProposal)),
    // Without a change of members, a heartbeat only repeats the latest request.
    action(`heartbeat n${at}`, scenario.hasHeartbeats === true, run({ kind: 'heartbeat' })),
    ...changes
  ]
}

function restarts(group: Group, at: number): Action[] {
  const { kills = [], powerLosses = [], savesCommit = false } = group.scenario
  const losses = Array.from({ length: UNSYNCED_MAX + 1 }, (_, count) => count)
  const kinds = [
    { ids: kills, losses: [null] },
    { ids: powerLosses, losses }
  ]
  return kinds.flatMap(({ ids, losses }) => {
    const limit = ids.filter(id => id === `n${at}`).length
    const use = group.budget(limit)
    return losses.flatMap(loses =>
      [false, true].map(keepsCommit => {
        const input = group.table.number({ kind: 'restart', loses, keepsCommit })
        const what = loses === null ? `kill n${at}` : `power loss n${at}, ${loses} lost`
        const name = keepsCommit ? `${what}, commit saved` : what
        return action(name, limit > 0 && (savesCommit || !keepsCommit), () => {
          if ((loses ?? 0) > group.members[at]!.unsynced || !use()) return false
          group.restart(at, input)
          return true
        })
      })
    )
  })
}
