import type { LiveConfig } from '../broker/index.ts'
import { type Clock, environment } from '../platform/index.ts'
import type { OpenHistory } from '../store/index.ts'
import { historyIn } from './openHistory.ts'
import { S3Bucket } from './s3Bucket.ts'
import type { S3Options } from './s3Client.ts'

const MINUTE_MS = 60_000

/** Returns the tiered storage of a broker that has `historyBucket` set. */
export function brokerHistory(config: LiveConfig, clock: Clock): OpenHistory {
  const { settings, values } = config
  return historyIn({
    group: settings.raftGroup,
    description: `cluster ${settings.clusterName}, broker ${settings.brokerName}`,
    cacheBytes: values.historyCacheBytes,
    readBytesPerSecond: () => values.historyReadBytesPerSecond,
    pointIntervalMs: () => values.historyPointMinutes * MINUTE_MS,
    openBucket: () => new S3Bucket(bucketOptions(config, clock))
  })
}

/** Returns the connection options for a broker's bucket. */
export function bucketOptions({ settings, values }: LiveConfig, clock: Clock): S3Options {
  return {
    clock,
    ...settings.history!,
    variables: environment,
    keys: () => ({ accessKeyId: values.historyAccessKey, secretAccessKey: values.historySecretKey })
  }
}
