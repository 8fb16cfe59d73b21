export {
  ClusterMetadata,
  hasAccounts,
  isJoining,
  isNewer,
  JOINING,
  type MetadataPeers,
  type MetadataRecord
} from './clusterMetadata.ts'
export { type Commit, canonicalJson, type MetadataKind, valueKind } from './kind.ts'
