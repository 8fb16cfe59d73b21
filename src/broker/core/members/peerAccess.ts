/** Decides who may connect to a broker's ports for clients and for members. */
import { type Logger, OwnMachine, type Platform, ProtectedMode } from '../../../platform/index.ts'
import { parseHostText } from '../../../protocol/index.ts'
import type { PeerGuard, RaftStatus } from '../../../raft/index.ts'
import type { LiveConfig } from '../../config/index.ts'

/** `status` returns null until the store is open. */
export function protectedModeOf(
  config: LiveConfig,
  platform: Platform,
  logger: Logger,
  status: () => RaftStatus | null
): ProtectedMode {
  const ownMachine = new OwnMachine(platform)
  // A master's file does not name its slaves. Its log does, and they must be able to return.
  const remoteMembers = (): string[] => {
    const { members = [], selfId } = status() ?? {}
    return members
      .flatMap(({ id, raftAddress }) => (id === selfId ? [] : (parseHostText(raftAddress) ?? [])))
      .map(({ address }) => address)
      .filter(address => !ownMachine.has(address))
  }
  return new ProtectedMode({
    platform,
    logger,
    server: 'broker',
    openingLine: 'bindAddress=0.0.0.0',
    exposure: () => {
      const { exposure } = config
      return { ...exposure, hosts: [...exposure.hosts, ...remoteMembers()] }
    }
  })
}

/** Returns the guard of the Raft port. `secrets` returns null if members need none. */
export function peerGuard(
  protectedMode: ProtectedMode,
  secrets: () => PeerGuard | null
): PeerGuard {
  return {
    keys: address => secrets()?.keys(address) ?? [],
    rejection: peer => protectedMode.rejection(peer.address) ?? secrets()?.rejection(peer) ?? null
  }
}
