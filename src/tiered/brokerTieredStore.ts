import type { LiveConfig } from '../broker/index.ts'
import { type Clock, environment } from '../platform/index.ts'
import type { OpenTieredStore } from '../store/index.ts'
import { createTieredStoreOpener } from './openTieredStore.ts'
import { S3Bucket } from './s3Bucket.ts'
import type { S3Options } from './s3Client.ts'

const MINUTE_MS = 60_000

/** Returns the tiered storage of a broker that has `objectStoreBucket` set. */
export function brokerTieredStore(config: LiveConfig, clock: Clock): OpenTieredStore {
  const { settings, values } = config
  return createTieredStoreOpener({
    group: settings.raftGroup,
    description: `cluster ${settings.clusterName}, broker ${settings.brokerName}`,
    cacheBytes: values.tieredStoreCacheBytes,
    readBytesPerSecond: () => values.tieredStoreReadBytesPerSecond,
    pointIntervalMs: () => values.tieredStoreRestorePointMinutes * MINUTE_MS,
    openBucket: () => new S3Bucket(bucketOptions(config, clock))
  })
}

/** Returns the connection options for a broker's bucket. */
export function bucketOptions({ settings, values }: LiveConfig, clock: Clock): S3Options {
  return {
    clock,
    ...settings.tiered!,
    variables: environment,
    keys: () => ({
      accessKeyId: values.objectStoreAccessKey,
      secretAccessKey: values.objectStoreSecretKey
    })
  }
}
