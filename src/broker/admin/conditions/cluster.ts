import { missingGroups } from '../../cluster/registration/clusterGroups.ts'
import { NamespaceGuard } from '../../features/access/namespaces/index.ts'
import { unavailableServers } from '../../features/cluster/servers/index.ts'
import { MetadataExchange, type Peer } from '../../features/scaling/metadataExchange/index.ts'
import { Placements } from '../../features/scaling/metadataExchange/placements.ts'
import type { MemberContext } from '../context.ts'

/** The conditions that concern the cluster's other groups and servers, or their shared metadata. */
export const clusterConditions = [
  {
    code: 'LMQ4055',
    name: 'groupMissing',
    severity: 'critical',
    says: 'A broker group of the cluster is missing',
    ofGroup: true,
    find: (broker: MemberContext) => missingGroups(broker).join(', ') || null
  },
  {
    code: 'LMQ4057',
    name: 'protocolUnserved',
    severity: 'critical',
    says: 'No proxy or gateway is left for the clients of a protocol',
    ofGroup: true,
    find: (broker: MemberContext) => unavailableServers(broker, true)
  },
  {
    code: 'LMQ4058',
    name: 'serverUnavailable',
    severity: 'warning',
    says: 'A proxy, gateway or console is missing, stopped or denied',
    ofGroup: true,
    find: (broker: MemberContext) => unavailableServers(broker, false)
  },
  {
    code: 'LMQ4056',
    name: 'namespaceRejected',
    severity: 'critical',
    says: 'Clients are rejected because another namespace has their topic or group',
    ofGroup: true,
    find: ({ term }: MemberContext) => term.find(NamespaceGuard)?.recentRejections() ?? null
  },
  {
    code: 'LMQ4060',
    name: 'metadataAwaited',
    severity: 'critical',
    says: 'This new group serves no topics until it has the metadata of its cluster',
    ofGroup: true,
    find({ term, clusterMetadata }: MemberContext) {
      const exchange = term.find(MetadataExchange)
      // Another condition reports name servers that do not respond.
      return clusterMetadata.isJoining && exchange?.peers.size ? exchange.joinProblem : null
    }
  },
  {
    code: 'LMQ4061',
    name: 'metadataNotShared',
    severity: 'warning',
    says: 'Changes of users and other metadata at another group do not reach this one',
    ofGroup: true,
    find: (broker: MemberContext) => byPeer(broker, peer => peer.obstacle)
  },
  {
    code: 'LMQ4062',
    name: 'metadataDiffers',
    severity: 'warning',
    says: 'Metadata of this group is missing or different at another',
    ofGroup: true,
    find: (broker: MemberContext) => byPeer(broker, peer => peer.differences)
  },
  {
    code: 'LMQ4065',
    name: 'topicKindsDiffer',
    severity: 'warning',
    says: 'A topic of this group is of another kind at another group',
    ofGroup: true,
    find: ({ term }: MemberContext) => term.find(Placements)?.differences().join(', ') || null
  }
] as const

function byPeer({ term }: MemberContext, textOf: (peer: Peer) => string): string | null {
  const peers = [...(term.find(MetadataExchange)?.peers.values() ?? [])].filter(textOf)
  return peers.map(peer => `${peer.name} (${textOf(peer)})`).join(', ') || null
}
