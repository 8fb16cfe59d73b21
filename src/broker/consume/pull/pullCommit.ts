import { PullSysFlag, requestName } from '../../../protocol/index.ts'
import { isCommitOfMember } from '../../metadata/clients/index.ts'
import type { ConsumeContext } from '../context.ts'
import type { Pull } from './pull.ts'

type Needs = Pick<ConsumeContext, 'offsets' | 'consumers' | 'audit'>

/**
 * Commits the offset that is piggybacked on the pull, once per pull. A follower leaves that to
 * UPDATE_CONSUMER_OFFSET (15).
 */
export function commitFromPull(pull: Pull, { offsets, consumers, audit }: Needs): void {
  if ((pull.sysFlag & PullSysFlag.commitOffset) === 0 || pull.commitOffset < 0) return
  const { account, group, topic, queueId, commitOffset } = pull
  const hasMoved = offsets.commitFromPull(group, topic, queueId, commitOffset)
  if (!hasMoved || account === '') return
  const caller = { connection: pull.connection, forwarded: false }
  if (isCommitOfMember(consumers.find(group), topic, account, caller)) return
  audit.record({
    account,
    address: pull.connection.remoteAddress,
    action: requestName(pull.code),
    resource: `Topic:${topic} Group:${group}`,
    details: `queueId=${queueId} commitOffset=${commitOffset}`
  })
}
