import { booleanKey, enumKey, intKey, type Keys, longKey } from '../../protocol/index.ts'

/** Keys of POP (BrokerConfig of 5.3). */
export const popKeys = {
  maxLiteSubscriptionCount: longKey(
    2_000_000,
    'now',
    'Pairs of a client and a lite topic that it subscribes to.'
  ),
  popPollingSize: intKey(1_024, 'now', 'Pops of one group that may wait for one topic and queue.'),
  maxPopPollingSize: longKey(100_000, 'now', 'Pops that may wait, all together.'),
  popFromRetryProbability: intKey(
    20,
    'now',
    'Pops that look into the retry topic first, per cent.',
    0,
    100
  ),
  popFromRetryProbabilityForPriority: intKey(
    0,
    'now',
    'The same for pops that go by priority.',
    0,
    100
  ),
  priorityOrderAsc: booleanKey(
    true,
    'now',
    'Topics of type PRIORITY give out the highest priority first, else the lowest.'
  ),
  enableRetryTopicV2: booleanKey(
    false,
    'now',
    'Retry topics of POP are named %RETRY%group+topic, else %RETRY%group_topic.'
  ),
  retrieveMessageFromPopRetryTopicV1: booleanKey(
    true,
    'now',
    'With enableRetryTopicV2: each other pop reads the retry topic of the old name.'
  ),
  popResponseReturnActualRetryTopic: booleanKey(
    false,
    'now',
    'Answer retried messages under the name of their retry topic.'
  ),
  clearRetryTopicWhenDeleteTopic: booleanKey(
    true,
    'now',
    'With a topic its retry topics of POP go.'
  ),
  initPopOffsetByCheckMsgInMem: booleanKey(
    true,
    'now',
    'A new group that starts at the end begins at the first message of a young queue.'
  ),
  enablePopMessageThreshold: booleanKey(false, 'now', 'popInflightMessageThreshold counts.'),
  popInflightMessageThreshold: longKey(
    10_000,
    'now',
    'Messages of one queue that a group may have in flight before pops pass it over.'
  ),
  popCkMaxBufferSize: intKey(
    200_000,
    'now',
    'Batches in flight, all together. A group has no more than are free, then its pops find nothing. Twice as many by changes of the invisible time.',
    1,
    10_000_000
  ),
  reviveQueueNum: intKey(8, 'now', 'Numbers for revive queues in handles.', 1, 998),
  defaultMessageRequestMode: enumKey(
    ['PULL', 'POP'],
    'PULL',
    'now',
    'How clients of 5.x read when nothing else is set (401).'
  ),
  defaultPopShareQueueNum: intKey(
    -1,
    'now',
    'Clients that share a queue by POP; up to 0: all share all.',
    -1
  ),
  serverLoadBalancerEnable: booleanKey(
    true,
    'now',
    'Assign queues to the clients that ask (400), else all of them.'
  ),
  loadBalancePollNameServerInterval: longKey(
    30_000,
    'now',
    'Age at which a route is asked for again for 400, ms.',
    1
  )
} as const satisfies Keys
