// tier: thorough (takes seconds)
/** Keeps the table of test/programs/combinations complete when a kind of topic or a command is added. */
import t from 'tap'
import { COMMANDS as TOOL_COMMANDS } from '../../src/admin/index.ts'
import { compareText } from '../../src/protocol/index.ts'
import { TOPIC_KINDS } from '../../src/protocol/topicKinds.ts'
import { KINDS } from '../programs/combinations/cell.ts'
import { COMMANDS } from '../programs/combinations/commands.ts'

/** Commands that take a topic and need no column, by the reason. */
const WITHOUT_COLUMN = {
  'only reads':
    'getNamespaces topicRoute topicStatus topicClusterList queryMsgById queryMsgByKey queryMsgByUniqueKey queryMsgByOffset queryMsgTraceById printMsg printMsgByQueue producerConnection consumerProgress listRepeatingJobs statsAll allocateMQ queryCq consumeMessage exportMetadata getParentTopicInfo getLiteTopicInfo getLiteClientInfo getLiteGroupInfo',
  'sends as a producer does': 'sendMessage checkMsgSendRT bench',
  'applies to one kind only, and is tested with it':
    'retryKey skipKey rewindKey triggerLiteDispatch',
  'acts on a pending retry, job or transaction, and is tested with it':
    'retryMessage skipMessage abortMessage deliverMessageNow removeRepeatingJob abandonedTransactions',
  'changes a setting, and neither messages nor the position of a running group':
    'updateTopicPerm updateOrderConf updateAclConfig updateQuota setConsumeMode cloneGroupOffset releaseBacklog setRetention setNamespaces'
}

t.test('each kind of topic has a row for our client and for gRPC, with all its cells', async t => {
  const kinds = Object.keys(TOPIC_KINDS).sort(compareText)
  t.strictSame(Object.keys(KINDS).sort(compareText), kinds)
  for (const [kind, { ways }] of Object.entries(KINDS)) t.match(String(ways), /client.*gRPC/, kind)
  for (const [name, { outcomes }] of Object.entries(COMMANDS))
    t.strictSame(Object.keys(outcomes).sort(compareText), kinds, name)
})

t.test('each mqadmin command that takes a topic has a column, or a reason for none', async t => {
  const listed = [
    ...Object.values(COMMANDS).flatMap(({ covers }) => covers),
    ...Object.values(WITHOUT_COLUMN).flatMap(names => names.split(' '))
  ]
  const takeTopic = TOOL_COMMANDS.filter(({ options }) =>
    Object.keys(options).some(name => /topic/i.test(name))
  )
  t.strictSame(
    takeTopic.map(({ name }) => name).filter(name => !listed.includes(name)),
    [],
    'add a column to test/programs/combinations/commands.ts, or the command to WITHOUT_COLUMN'
  )
  t.strictSame(
    listed.filter(name => !TOOL_COMMANDS.some(command => command.name === name)),
    []
  )
})
