import { reasonOf } from '../../platform/index.ts'
import { BROKER_OR_CLUSTER, type Command } from '../cli/command.ts'

const LINE = '%-22s  %-13s  %-9s  %-26s  %s%n'

export const secretsStatus: Command = {
  name: 'secretsStatus',
  description:
    'Show the keys that encrypt the secrets of each member, and old passwords that are valid',
  oneOf: ['b', 'c'],
  options: BROKER_OR_CLUSTER,
  async run(context) {
    const { args, admin } = context
    const groups = args.has('b') ? [] : await admin.nameServers.clusterBrokers(args.required('c'))
    const members = groups.flatMap(({ addresses }) => [...addresses.values()])
    context.head(LINE, '#Address', '#ActiveKey', '#Outdated', '#KeysInFile', '#OldPasswords')
    for (const address of args.has('b') ? [args.required('b')] : members)
      try {
        const { activeKeyId, outdated, keyIds, usersWithOldPassword } =
          await admin.auth.secretsStatus(address)
        const [keys, users] = [keyIds.join(',') || '-', usersWithOldPassword.join(',') || '-']
        context.print(LINE, address, activeKeyId || 'none', outdated, keys, users)
      } catch (error) {
        context.warn(`${address} is missing: ${reasonOf(error)}`)
        context.status = 1
      }
  }
}
