/** mqadmin checkBucket (docs/operating/object-stores.md). */

import { type CommandContext, CommandError, command, oneOf, value } from '../../admin/index.ts'
import type { S3Options } from '../../tiered/index.ts'
import { readBrokerConfig } from './storeAccess.ts'

const RETRIES = 3

export const checkBucket = command({
  name: 'checkBucket',
  description:
    'Probe whether an object store is suitable for tiered storage or backups. Writes and deletes a few small objects.',
  example: '-d s3://history/mq',
  options: oneOf({
    configFile: value('c', "A broker's configuration file: probe its objectStoreBucket."),
    directory: value('d', "s3://bucket/path, with the variables of AWS' tools, as for backup")
  }),
  async *run(context, { configFile, directory }) {
    const { probeBucket, S3Bucket } = await import('../../tiered/index.ts')
    const { folder, ...options } = await optionsOf(context, configFile, directory)
    const { location } = options
    const variables = (name: string): string | undefined => context.io.env[name]
    const bucket = new S3Bucket({ ...options, variables, retries: RETRIES })
    try {
      for await (const probe of probeBucket(bucket, folder, context.platform.random)) {
        yield { location, ...probe, details: probe.details || null }
        if (probe.result === 'FAILED') throw new CommandError(`${location} is not suitable`)
      }
    } finally {
      bucket.close()
    }
  },
  text: ({ title, result, details }) =>
    `${result.padEnd(8)} ${title}${details === null ? '' : `: ${details}`}\n`,
  foot: (_, first) => `${first?.location} is suitable.\n`
})

async function optionsOf(
  context: CommandContext,
  file: string | null,
  directory: string | null
): Promise<Omit<S3Options, 'variables'> & { folder: string }> {
  const { clock } = context.platform
  if (file === null) return { clock, location: directory!, folder: 'probes' }
  const { bucketOptions } = await import('../../tiered/index.ts')
  const config = await readBrokerConfig(context, file)
  if (config.settings.tiered === null) throw new CommandError(`${file} has no objectStoreBucket`)
  return { ...bucketOptions(config, clock), folder: `${config.settings.raftGroup}/probes` }
}
