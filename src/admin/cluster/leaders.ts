import { anyAddress, ClientError, leaderAddress } from '../../client/index.ts'
import { pause } from '../../platform/index.ts'
import type { CommandContext } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'

/** Time to wait for a broker group to elect a leader, ms. */
const ELECTION_WAIT_MS = 15_000
const RETRY_MS = 200

/**
 * Sends a request that any member can serve to the group's leader, or to a replica if there is no
 * leader.
 */
export async function callAnyMember<T>(
  { admin }: CommandContext,
  brokerName: string,
  request: (address: string) => Promise<T>
): Promise<T> {
  const { brokers } = await admin.nameServers.clusters()
  const address = anyAddress(brokers.get(brokerName))
  if (address === null) throw new CommandError(`no broker of ${brokerName} is registered any more`)
  return request(address)
}

/** Sends a request to the leader of a broker group, waiting for an election if necessary. */
export async function callLeader<T>(
  { admin, platform }: CommandContext,
  brokerName: string,
  request: (address: string) => Promise<T>
): Promise<T> {
  const { clock } = platform
  const untilMs = clock.monotonicMs() + ELECTION_WAIT_MS
  for (;;) {
    try {
      const { brokers } = await admin.nameServers.clusters()
      const address = leaderAddress(brokers.get(brokerName))
      if (address === null)
        throw new ClientError('NO_LEADER', `the broker group ${brokerName} has no leader`)
      return await request(address)
    } catch (error) {
      const isTransient = error instanceof ClientError && error.retryable
      if (!isTransient || clock.monotonicMs() >= untilMs) throw error
      await pause(clock, RETRY_MS)
    }
  }
}
