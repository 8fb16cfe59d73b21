/** mqadmin checkBucket (docs/operating/object-stores.md). */
import { type Command, type CommandContext, CommandError, value } from '../../admin/index.ts'
import type { S3Options } from '../../tiered/index.ts'
import { readEnvironment } from '../startup/environment.ts'

const RETRIES = 3

export const checkBucket: Command = {
  name: 'checkBucket',
  description:
    'Probe whether an object store is suitable for tiered storage or backups. Writes and deletes a few small objects.',
  options: [
    value('c', 'configFile', "A broker's configuration file: probe its objectStoreBucket."),
    value('d', 'directory', "s3://bucket/path, with the variables of AWS' tools, as for backup")
  ],
  oneOf: ['c', 'd'],
  async run(context) {
    const { probeBucket, S3Bucket } = await import('../../tiered/index.ts')
    const { folder, ...options } = await optionsOf(context)
    const variables = (name: string): string | undefined => context.io.env[name]
    const bucket = new S3Bucket({ ...options, variables, retries: RETRIES })
    try {
      for await (const { title, result, details } of probeBucket(
        bucket,
        folder,
        context.platform.random
      )) {
        context.write(`${result.padEnd(8)} ${title}${details === '' ? '' : `: ${details}`}\n`)
        if (result === 'FAILED') throw new CommandError(`${options.location} is not suitable`)
      }
    } finally {
      bucket.close()
    }
    context.write(`${options.location} is suitable.\n`)
  }
}

async function optionsOf({
  args,
  platform
}: CommandContext): Promise<Omit<S3Options, 'variables'> & { folder: string }> {
  const file = args.get('c')
  if (file === null)
    return { clock: platform.clock, location: args.required('d'), folder: 'probes' }
  const { openBrokerConfig } = await import('../startup/brokerConfig.ts')
  const { bucketOptions } = await import('../../tiered/index.ts')
  const config = await openBrokerConfig(file, undefined, readEnvironment(), platform)
  if (config.settings.tiered === null) throw new CommandError(`${file} has no objectStoreBucket`)
  return { ...bucketOptions(config, platform.clock), folder: `${config.settings.raftGroup}/probes` }
}
