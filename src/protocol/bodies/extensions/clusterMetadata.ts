import { type Bean, type BeanOf, bean } from '../../json/bean.ts'
import { boolean, list, text } from '../../json/schema.ts'

const PeerStatus: Bean<{ brokerName: string; hasAll: boolean; problem: string }> = bean(
  'PeerStatus',
  { brokerName: text(), hasAll: boolean(), problem: text() }
)

const syncStatusFields = {
  /** Whether the group is new, and has not taken over the cluster's metadata yet. */
  isJoining: boolean(),
  /**
   * The other groups. `hasAll`: it has all metadata of this one. `problem`: why the exchange has
   * failed, or which records differ; empty if neither applies.
   */
  groups: list(PeerStatus)
}
/** The result of an exchange of cluster metadata. */
export interface ClusterMetadataStatus extends BeanOf<typeof syncStatusFields> {}
/** @internal */
export const ClusterMetadataStatus: Bean<ClusterMetadataStatus> = bean(
  'ClusterMetadataStatus',
  syncStatusFields
)
