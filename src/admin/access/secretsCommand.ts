import { command } from '../cli/command.ts'
import { TARGET } from '../cli/options.ts'
import { table } from '../text/format.ts'

const SECRETS = table(
  '%-22s  %-13s  %-9s  %-26s  %-18s  %-18s  %s%n',
  '#Address|#ActiveKey|#Outdated|#KeysInFile|#Authorities|#OldSecrets|#OldPasswords'
)

export const secretsStatus = command({
  name: 'secretsStatus',
  description:
    'Show the keys that encrypt the secrets of each member, the authorities that it trusts, and old secrets that are valid',
  example: '-c RaftCluster',
  options: TARGET,
  async *run(context, options) {
    for (const brokerAddr of await context.members(options))
      try {
        const status = await context.admin.auth.secretsStatus(brokerAddr)
        yield { brokerAddr, ...status, activeKeyId: status.activeKeyId || null }
      } catch (error) {
        context.omissions.failed(brokerAddr, error)
      }
  },
  head: SECRETS.head,
  text({ brokerAddr, activeKeyId, outdated, keyIds, authorities, ...old }) {
    const lists = [keyIds, authorities, old.oldSecrets, old.usersWithOldPassword].map(
      names => names.join(',') || '-'
    )
    return SECRETS.row(brokerAddr, activeKeyId ?? 'none', outdated, ...lists)
  }
})
