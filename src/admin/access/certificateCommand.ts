import { writeMemberCertificates } from '../../platform/index.ts'
import { type Command, CommandError, flag, required } from '../cli/command.ts'
import { timeText } from '../text/format.ts'

const ID = /^\w{1,32}$/

export const raftCertificates: Command = {
  name: 'raftCertificates',
  description:
    'Create or renew the certificates with which members of a Raft group authenticate each other (docs/operating/security.md)',
  options: [
    required('d', 'directory', 'output directory; keep its ca.key secret and off the brokers'),
    required('i', 'nodeIds', 'dLegerSelfId of the members, separated by commas'),
    flag('a', 'newAuthority', 'create a new certificate authority; the previous one stays trusted')
  ],
  async run(context) {
    const { args, platform } = context
    const directory = args.required('d')
    const ids = args
      .required('i')
      .split(',')
      .map(id => id.trim())
    const problem = ids.find(id => !ID.test(id))
    if (problem !== undefined) throw new CommandError(`-i ${problem}: use names such as n0,n1,n2`)
    const { isNewAuthority, expiresMs } = await writeMemberCertificates(
      platform.disk,
      directory,
      ids,
      args.has('a')
    )
    const until = timeText(expiresMs)
    context.print('%s%n', `Certificates of ${ids.join(', ')} are valid until ${until}.`)
    if (isNewAuthority) context.print('%s%n', `Copy ${directory}/ca.pem to all members first.`)
    context.print(
      '%s%n',
      `Then copy <id>.key and <id>.pem from ${directory} to each member. It reads them for its next connection.`
    )
    context.print('%s%n', `Keep ${directory}/ca.key off the members: anyone who has it can join.`)
  }
}
