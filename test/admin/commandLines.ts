/** The commands that can succeed on a single broker, in an order that works. */
import { join } from 'node:path'
import type { Test } from 'tap'
import { Producer, PushConsumer } from '../../src/client/index.ts'
import { Collector, startCluster, until } from '../client/cluster.ts'
import { exampleOf } from './examples.ts'

/** Starts a broker with a message and its clients. Returns the lines, and their environment. */
export async function commandLines(t: Test) {
  const cluster = await startCluster(t, 1)
  const { address } = await cluster.settled()
  const nameServers = cluster.nameServer
  const directory = t.testdir({
    'password.txt': 'secret',
    'topics.json': '[{"topicName":"Listed"}]',
    'groups.json': '[{"groupName":"Listed"}]'
  })
  for (const topic of ['Orders', 'TopicTest', 'RMQ_SYS_TRACE_TOPIC']) await cluster.topic(topic, 1)
  const received = new Collector<string>()
  const listener = (): void => received.add('one')
  const consumer = new PushConsumer({
    group: 'billing',
    nameServers,
    consumeFrom: 'first',
    listener
  })
  consumer.subscribe('Orders')
  await consumer.start()
  const tracing = new Producer({ producerGroup: 'Traced', nameServers, trace: true })
  await tracing.start()
  const { messageId, offsetMessageId } = await tracing.send({
    topic: 'Orders',
    body: 'one',
    keys: 'order-1001'
  })
  await tracing.close()
  const producer = new Producer({ producerGroup: 'checkout', nameServers })
  await producer.start()
  await producer.send({ topic: 'Orders', body: 'two', tag: 'paid' })
  await received.reach(2)
  await consumer.commit()
  await until(() => cluster.leader().topics.find('%RETRY%billing') !== undefined)
  // A name alone stands for its example. The other lines give results of another shape.
  const lines = `
    topicList; topicList -c; topicList -s; topicRoute; topicRoute -t Orders -l; topicStatus; topicClusterList; allocateMQ
    updateTopic -c C -t New -r 1 -w 1 -o true; deleteTopic -c C -t New; switchTimerEngine
    updateOrderConf -t Orders -m put -v b:1; updateOrderConf; updateOrderConf -t Orders -m delete
    updateTopicPerm; updateTopicPerm -b ${address} -t TopicTest -p 6; updateSubGroup; clearSkippedMessages
    getConsumerConfig; setConsumeMode; cloneGroupOffset; resetOffsetByTime
    setNamespaces; getNamespaces; setRetention; setRetention -t Orders -r default
    protectBacklog; releaseBacklog; protectBacklog -g shipping -e false
    resetOffsetByTime -g shipping -t Orders -s now -b ${address} -q 0; skipAccumulatedMessage; deleteSubGroup
    consumerProgress; consumerProgress -n ${nameServers}; consumerProgress -g billing -s true
    consumerConnection; consumerStatus; producerConnection; producer; brokerConsumeStats
    statsAll; statsAll -n ${nameServers}; queryMsgById; queryMsgByKey; queryMsgByOffset; queryMsgByUniqueKey
    queryMsgById -i ${offsetMessageId} -g billing -d ${consumer.clientId}; queryMsgTraceById
    printMsg; printMsg -t Orders -d false; consumeMessage; printMsgByQueue; queryCq; sendMessage
    sendMessage -t TopicTest -p one --count 2; checkMsgSendRT; sendMsgStatus; clusterRT; copyMessages
    replayMessages
    listRepeatingJobs; abandonedTransactions; updateTopic; deleteTopic
    clusterList; clusterList -m; brokerStatus; getBrokerConfig; getBrokerConfig -c C; updateBrokerConfig
    getNamesrvConfig; updateKvConfig; updateNamesrvConfig; deleteKvConfig; wipeWritePerm; addWritePerm
    cleanExpiredCQ; cleanExpiredCQ -n ${nameServers}; cleanUnusedTopic; deleteExpiredCommitLog
    deleteExpiredCommitLog -b ${address}; exportMetadata; exportConfigs; exportMetrics; report
    updateTopicList; updateSubGroupList; export; apply; spreadTopics -b b; updateStaticTopic; remappingStaticTopic
    haStatus; getBrokerEpoch; raftStatus; listServers; upgradeFeatureLevel; check; raftCertificates
    createUser; updateUser; getUser; listUser; createAcl; updateAcl; getAcl; listAcl; copyAcl; copyUser
    updateQuota; listQuota; deleteQuota; deleteAcl; deleteUser
    renewMemberKey; confirmRevocations; secretsStatus; auditTrail
    updateTopic -c C -t Chats -a +message.type=LITE; updateSubGroup -c C -g agents --attributes +lite.bind.topic=Chats
    getBrokerLiteInfo; getParentTopicInfo; getLiteTopicInfo; getLiteClientInfo; getLiteGroupInfo
    getLiteGroupInfo -p Chats -g agents -l a; triggerLiteDispatch; resendDeadLetters; backup
    raftCaughtUp -b ${address}; siteFailback -b ${address}; explainCode; context; context --context local; init`
    .trim()
    .split(/\s*[;\n]\s*/)
  const localValues: [RegExp, string][] = [
    [/^RaftCluster$/, 'C'],
    [/^RaftNode00$/, 'b'],
    [/:9876$/, nameServers],
    [/:\d0911$/, address],
    [/@/, consumer.clientId],
    [/^7F\w{30}$/, offsetMessageId],
    [/^0A\w{30}$/, messageId]
  ]
  const localize = (word: string): string =>
    word.includes('/')
      ? join(directory, word)
      : (localValues.find(([pattern]) => pattern.test(word))?.[1] ?? word)
  const examples = lines.filter(line => !line.includes(' '))
  return {
    examples,
    lines: lines.map(line =>
      examples.includes(line) ? exampleOf(line).map(localize) : line.split(' ')
    ),
    env: { NAMESRV_ADDR: nameServers, HOME: directory, TMPDIR: directory },
    close: () => Promise.all([consumer.close(), producer.close()])
  }
}
