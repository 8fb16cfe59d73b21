import { isSystemGroup, type OwnOffsetsReader } from '../../../protocol/index.ts'
import type { ConsumerTable } from '../../metadata/clients/index.ts'

/** Lists the connected groups that a fork's choice of offsets affects (R-F10). */
export function ownOffsetsReaders(consumers: ConsumerTable): OwnOffsetsReader[] {
  return consumers.groups().flatMap(({ name: group, messageModel, consumeType, members }) => {
    const isBroadcasting = messageModel === 'BROADCASTING'
    if (isSystemGroup(group) || !(isBroadcasting || consumeType === 'CONSUME_ACTIVELY')) return []
    return [{ group, kind: isBroadcasting ? 'broadcasting' : 'pull', clients: members.size }]
  })
}
