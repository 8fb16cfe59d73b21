import { writeMemberCertificates } from '../../platform/index.ts'
import { command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { commaList, flag, required } from '../cli/options.ts'
import { timeText } from '../text/format.ts'

const ID = /^\w{1,32}$/

export const raftCertificates = command({
  name: 'raftCertificates',
  description:
    'Create or renew the certificates with which members of a Raft group authenticate each other (docs/operating/security.md)',
  example: '-d ./certificates -i n0,n1,n2',
  options: {
    directory: required('d', 'output directory; keep its ca.key secret and off the brokers'),
    nodeIds: required('i', 'dLegerSelfId of the members, separated by commas', commaList),
    newAuthority: flag(
      'a',
      'replace the certificate authority, which revokes all earlier certificates'
    )
  },
  async *run({ platform }, { directory, nodeIds, newAuthority }) {
    const problem = nodeIds.find(id => !ID.test(id))
    if (problem !== undefined) throw new CommandError(`-i ${problem}: use names such as n0,n1,n2`)
    const written = await writeMemberCertificates(platform.disk, directory, nodeIds, newAuthority)
    yield { directory, nodeIds, ...written }
  },
  text({ directory, nodeIds, isNewAuthority, revokes, authorityIds, expiresMs }) {
    const copy = `Copy <id>.key and <id>.pem from ${directory} to each member.`
    const trust = `Copy ${directory}/ca.pem to all members.`
    const replacement = [
      'The old certificates are valid until you have done these steps, each on all members:',
      `1. Copy ${directory}/ca-both.pem over their ca.pem.`,
      `2. ${copy}`,
      `3. ${trust}`,
      `4. Check that mqadmin secretsStatus shows only the authority ${authorityIds.join()}.`
    ]
    const renewal = 'Earlier certificates stay valid. To revoke them, use -a.'
    return [
      `Certificates of ${nodeIds.join(', ')} are valid until ${timeText(expiresMs)}.`,
      ...(revokes ? replacement : [copy, isNewAuthority ? trust : renewal]),
      `Keep ${directory}/ca.key off the members: anyone who has it can join.\n`
    ].join('\n')
  }
})
