import { enumKey, intKey, type Keys, longKey, stringKey } from '../../protocol/index.ts'

/** Keys for tiered storage (docs/operating/tiered-storage.md). RocketMQ does not have them. */
export const tieredKeys = {
  historyBucket: stringKey(
    '',
    'start',
    's3://bucket/path for tiered storage; the same on all members. none abandons existing tiered storage.'
  ),
  historyEndpoint: stringKey(
    '',
    'start',
    'URL of the object store, with {bucket} if the host names it; empty: AWS_ENDPOINT_URL, or AWS.'
  ),
  historyRegion: stringKey('', 'start', 'Region of the bucket; empty: AWS_REGION, or us-east-1.'),
  historyAccessKey: stringKey(
    '',
    'now',
    'Key id for the bucket; empty: the default credential chain of AWS (variables, profile, role).'
  ),
  historySecretKey: stringKey('', 'now', 'Secret of historyAccessKey.'),
  historyReservedTime: intKey(
    0,
    'now',
    'Retention in tiered storage, h; 0: no limit. fileReservedTime is the retention on the disks.'
  ),
  historyWhenDiskFull: enumKey(
    ['DELETE_CONSUMED', 'REFUSE_SENDS', 'DELETE_ANY'],
    'DELETE_CONSUMED',
    'now',
    'Which segments may be deleted from full disks before they are uploaded: consumed ones, none, or any.'
  ),
  historyEncryption: stringKey(
    '',
    'start',
    'Server-side encryption of new objects: AES256 or aws:kms; empty: the default of the bucket.'
  ),
  historyKmsKeyId: stringKey('', 'start', 'Key for historyEncryption=aws:kms; empty: the default.'),
  historyPointMinutes: intKey(
    60,
    'now',
    'Interval between restore points, at which the state and the tail of the log are uploaded, min.',
    1,
    10_080
  ),
  historyReadBytesPerSecond: longKey(
    8_388_608,
    'now',
    'Download rate limit for consumers while the leader handles sends, bytes/s; 0: no limit.'
  ),
  historyCacheBytes: longKey(
    67_108_864,
    'start',
    'Size of the read cache for tiered storage, bytes.',
    16_777_216
  )
} as const satisfies Keys

/** Address of the bucket, and how the object store encrypts new objects. */
export interface BucketSettings {
  readonly location: string
  readonly endpoint: string
  readonly region: string
  readonly encryption: string
  readonly kmsKeyId: string
}

/**
 * The value of `historyBucket` that disables tiered storage permanently. An empty value could be an
 * oversight.
 */
export const NO_TIERED_STORAGE = 'none'

type Values = Record<
  | 'historyBucket'
  | 'historyEndpoint'
  | 'historyRegion'
  | 'historyAccessKey'
  | 'historySecretKey'
  | 'historyEncryption'
  | 'historyKmsKeyId',
  string
>

/** Returns null if the broker has no bucket. */
export function bucketSettings(values: Values, problems: string[]): BucketSettings | null {
  const location = values.historyBucket.trim()
  if (location === '' || location === NO_TIERED_STORAGE) return null
  const encryption = values.historyEncryption.trim()
  const kmsKeyId = values.historyKmsKeyId.trim()
  // The value is not quoted because it may contain a password.
  if (!/^s3:\/\/[\w.-]+(\/\S*)?$/.test(location))
    problems.push('historyBucket: use s3://bucket/path, or none')
  if ((values.historyAccessKey === '') !== (values.historySecretKey === ''))
    problems.push('historyAccessKey and historySecretKey belong together: set both')
  if (!['', 'AES256', 'aws:kms'].includes(encryption))
    problems.push(`historyEncryption = ${encryption}: use AES256 or aws:kms, or leave it out`)
  if (kmsKeyId !== '' && encryption !== 'aws:kms')
    problems.push('historyKmsKeyId needs historyEncryption=aws:kms')
  const endpoint = values.historyEndpoint.trim()
  if (endpoint !== '' && !/^https?:\/\/[^@?#\s]+$/.test(endpoint))
    problems.push('historyEndpoint: use https://host:port, without a password')
  return { location, endpoint, region: values.historyRegion.trim(), encryption, kmsKeyId }
}
