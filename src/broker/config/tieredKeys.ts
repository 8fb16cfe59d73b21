import {
  ascii,
  intKey,
  type Keys,
  longKey,
  passwordKey,
  protecting,
  stringKey,
  type ValuesOf
} from '../../protocol/index.ts'

/** Keys for tiered storage (docs/operating/tiered-storage.md). Five have RocketMQ 5.5's names. */
export const tieredKeys = {
  objectStoreBucket: ascii(
    stringKey(
      '',
      'start',
      'Bucket for tiered storage, as name or s3://name/path; the same on all members. none abandons existing tiered storage.'
    )
  ),
  objectStoreEndpoint: stringKey(
    '',
    'start',
    'URL of the object store, with {bucket} if the host names it; empty: AWS_ENDPOINT_URL, or AWS.'
  ),
  objectStoreRegion: stringKey(
    '',
    'start',
    'Region of the bucket; empty: AWS_REGION, or us-east-1.'
  ),
  objectStoreAccessKey: passwordKey(
    'now',
    'Key id for the bucket; empty: the default credential chain of AWS (variables, profile, role).'
  ),
  objectStoreSecretKey: passwordKey('now', 'Secret of objectStoreAccessKey.'),
  tieredStoreFileReservedTime: intKey(
    0,
    'now',
    'Retention in tiered storage, h; 0: no limit. fileReservedTime is the retention on the disks.'
  ),
  objectStoreEncryption: protecting(
    stringKey(
      '',
      'start',
      'Server-side encryption of new objects: AES256 or aws:kms; empty: the default of the bucket.'
    )
  ),
  objectStoreKmsKeyId: protecting(
    stringKey('', 'start', 'Key for objectStoreEncryption=aws:kms; empty: the default.')
  ),
  tieredStoreRestorePointMinutes: intKey(
    60,
    'now',
    'Interval between restore points, at which the state and the tail of the log are uploaded, min.',
    1,
    10_080
  ),
  tieredStoreReadBytesPerSecond: longKey(
    8_388_608,
    'now',
    'Download rate limit for consumers while the leader handles sends, bytes/s; 0: no limit.'
  ),
  tieredStoreCacheBytes: longKey(
    67_108_864,
    'start',
    'Size of the read cache for tiered storage, bytes. The default is lower with less than 1 GiB of memory.',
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
 * The value of `objectStoreBucket` that disables tiered storage permanently. An empty value could
 * be an oversight.
 */
export const NO_TIERED_STORAGE = 'none'

/** Returns whether a value of `objectStoreBucket` enables tiered storage. */
export function namesBucket(value: string): boolean {
  return value !== '' && value !== NO_TIERED_STORAGE
}

/** Adds the scheme if it is missing: RocketMQ's files have a bare bucket name and a bare host. */
function withScheme(scheme: string, value: string): string {
  return value === '' || value.includes('://') ? value : `${scheme}://${value}`
}

/** Returns null if the broker has no bucket. */
export function bucketSettings(
  values: ValuesOf<typeof tieredKeys>,
  problems: string[]
): BucketSettings | null {
  const bucket = values.objectStoreBucket.trim()
  if (!namesBucket(bucket)) return null
  const location = withScheme('s3', bucket)
  const encryption = values.objectStoreEncryption.trim()
  const kmsKeyId = values.objectStoreKmsKeyId.trim()
  // The value is not quoted because it may contain a password.
  if (!/^s3:\/\/[\w.-]+(\/\S*)?$/.test(location))
    problems.push('objectStoreBucket: use a bucket name, s3://bucket/path, or none')
  if ((values.objectStoreAccessKey === '') !== (values.objectStoreSecretKey === ''))
    problems.push('objectStoreAccessKey and objectStoreSecretKey belong together: set both')
  if (!['', 'AES256', 'aws:kms'].includes(encryption))
    problems.push(`objectStoreEncryption = ${encryption}: use AES256 or aws:kms, or leave it out`)
  if (kmsKeyId !== '' && encryption !== 'aws:kms')
    problems.push('objectStoreKmsKeyId needs objectStoreEncryption=aws:kms')
  const endpoint = withScheme('https', values.objectStoreEndpoint.trim())
  if (endpoint !== '' && !/^https?:\/\/[^@?#\s]+$/.test(endpoint))
    problems.push('objectStoreEndpoint: use https://host:port, without a password')
  return { location, endpoint, region: values.objectStoreRegion.trim(), encryption, kmsKeyId }
}
