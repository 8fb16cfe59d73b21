import { booleanKey, enumKey, intKey, type Keys, longKey } from '../../protocol/index.ts'

/** Keys of POP (BrokerConfig of 5.3). */
export const popKeys = {
  maxLiteSubscriptionCount: longKey(
    2_000_000,
    'now',
    'Pairs of a client and a lite topic that it subscribes to.'
  ),
  popPollingSize: intKey(1_024, 'now', 'Pops of one group that may wait for one topic and queue.'),
  maxPopPollingSize: longKey(100_000, 'now', 'Maximum total number of long-polling pops.'),
  popFromRetryProbability: intKey(
    20,
    'now',
    'Percentage of pops that read the retry topic first.',
    0,
    100
  ),
  popFromRetryProbabilityForPriority: intKey(
    0,
    'now',
    'The same for pops of priority topics.',
    0,
    100
  ),
  priorityOrderAsc: booleanKey(
    true,
    'now',
    'Topics of type PRIORITY deliver the highest priority first; false: the lowest.'
  ),
  enableRetryTopicV2: booleanKey(
    false,
    'now',
    'Retry topics of POP are named %RETRY%group+topic, else %RETRY%group_topic.'
  ),
  retrieveMessageFromPopRetryTopicV1: booleanKey(
    true,
    'now',
    'With enableRetryTopicV2: every other pop reads the retry topic with the old name.'
  ),
  popResponseReturnActualRetryTopic: booleanKey(
    false,
    'now',
    'Deliver retried messages under the name of their retry topic.'
  ),
  clearRetryTopicWhenDeleteTopic: booleanKey(
    true,
    'now',
    'Deleting a topic also deletes its POP retry topics.'
  ),
  initPopOffsetByCheckMsgInMem: booleanKey(
    true,
    'now',
    'A new group that starts at the end begins at the first message of a recently created queue.'
  ),
  enablePopMessageThreshold: booleanKey(false, 'now', 'Enforce popInflightMessageThreshold.'),
  popInflightMessageThreshold: longKey(
    10_000,
    'now',
    'Messages of one queue that a group may have in flight before pops skip the queue.'
  ),
  popCkMaxBufferSize: intKey(
    200_000,
    'now',
    'Maximum total number of batches in flight. A group may use no more than remain free; then its pops return nothing. Changes of the invisible time may double it.',
    1,
    10_000_000
  ),
  reviveQueueNum: intKey(8, 'now', 'Number of revive queue ids in receipt handles.', 1, 998),
  defaultMessageRequestMode: enumKey(
    ['PULL', 'POP'],
    'PULL',
    'now',
    'How clients of 5.x read when nothing else is set (401).'
  ),
  defaultPopShareQueueNum: intKey(
    -1,
    'now',
    'Clients that share a queue with POP; 0 or less: all clients share all queues.',
    -1
  ),
  serverLoadBalancerEnable: booleanKey(
    true,
    'now',
    'Assign queues to clients that request an assignment (400); false: each gets all queues.'
  ),
  loadBalancePollNameServerInterval: longKey(
    30_000,
    'now',
    'Age at which a cached route for assignments (400) is refreshed, ms.',
    1
  )
} as const satisfies Keys
