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
  options: {
    directory: required('d', 'output directory; keep its ca.key secret and off the brokers'),
    nodeIds: required('i', 'dLegerSelfId of the members, separated by commas', commaList),
    newAuthority: flag('a', 'create a new certificate authority; the previous one stays trusted')
  },
  async *run({ platform }, { directory, nodeIds, newAuthority }) {
    const problem = nodeIds.find(id => !ID.test(id))
    if (problem !== undefined) throw new CommandError(`-i ${problem}: use names such as n0,n1,n2`)
    const written = await writeMemberCertificates(platform.disk, directory, nodeIds, newAuthority)
    yield { directory, nodeIds, ...written }
  },
  text: ({ directory, nodeIds, isNewAuthority, expiresMs }) =>
    `Certificates of ${nodeIds.join(', ')} are valid until ${timeText(expiresMs)}.\n` +
    (isNewAuthority ? `Copy ${directory}/ca.pem to all members first.\n` : '') +
    `Then copy <id>.key and <id>.pem from ${directory} to each member. It reads them for its next connection.\n` +
    `Keep ${directory}/ca.key off the members: anyone who has it can join.\n`
})
