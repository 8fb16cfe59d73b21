/** Texts about order by key, a part of `CHINESE`. */
export const CHINESE_KEYS = {
  '{0} does not read {1} by key': '消费组 {0} 未按消息组（key）顺序消费主题 {1}',
  'Keys of {0} in {1}': '消费组 {0} 在主题 {1} 中的消息组',
  'Keys in {0}': '主题 {0} 中的消息组',
  '{0} pending, {1} stuck': '{0} 个待处理，{1} 个阻塞',
  'Rewind a key': '回溯消息组',
  Rewind: '回溯',
  'Pending keys': '待处理的消息组',
  'Stuck keys': '阻塞的消息组',
  'Oldest message': '最早的消息',
  'Complete key': '完整的消息组名称',
  'Retry now': '立即重试',
  'Skip message': '跳过消息',
  Account: '账号',
  Suspended: '已暂停',
  'Next delivery': '下次投递',
  'No pending messages.': '没有待处理的消息。',
  'Retries exhausted after delivery {0}: retry or skip it': '第 {0} 次投递后已暂停：请重试或跳过',
  'Not acknowledged in delivery {0}': '第 {0} 次投递未被确认',
  'Being processed for more than 30 s': '消费者已处理超过 30 秒',
  'Being processed': '消费者处理中',
  'Waiting for a consumer': '等待消费者',
  'The key {0} has no pending messages': '消息组 {0} 没有待处理的消息',
  'Further pending messages of the key: {0}.': '该消息组还有 {0} 条消息在等待。',
  '{0} receives the first pending message of {1} now, with a fresh retry count.':
    '立即向消费组 {0} 投递 {1} 的第一条待处理消息，并重新计算重试次数。',
  'The first pending message of {0} becomes a dead letter of {1}.':
    '{0} 的第一条待处理消息将成为消费组 {1} 的死信消息。',
  'The key continues with its first message stored at this time or later':
    '该消息组从此时间及之后存储的第一条消息继续消费',
  '{0} receives the messages of {1} again from that time, in order.':
    '消费组 {0} 将按顺序重新消费 {1} 自该时间起的消息。'
}
