/** Texts about what needs attention, delayed messages and dead letters, a part of `CHINESE`. */
export const CHINESE_JOBS = {
  'Needs attention': '需要处理',
  Until: '截止',
  '{0}: {2}': '{0}：{2}',
  'Unresolved dead letters of {0}: {1}': '消费组 {0} 有 {1} 条未处理的死信消息',
  'Stuck keys of {0} in {2}: {1}': '消费组 {0} 在主题 {2} 中有 {1} 个阻塞的消息组',
  'The lag of {0} is growing: {1}': '消费组 {0} 的堆积正在增长：{1}',
  '{0} has no consumer, and a lag of {1}': '消费组 {0} 没有在线的消费者，堆积 {1} 条',
  'Not all brokers and proxies are up: see below.': '部分 Broker 或 Proxy 异常，详见下文。',
  'Dead letters, keys, lag and conditions could not all be checked.':
    '未能检查全部死信、消息组、堆积和告警状态。',
  'Nothing: no dead letters, stuck keys, growing lag or conditions.':
    '无：没有死信、阻塞的消息组、增长的堆积或告警状态。',
  'Delayed messages': '延迟消息',
  'Delayed messages of {0}': '主题 {0} 的延迟消息',
  'Waiting retries of {0} in {1}': '消费组 {0} 在主题 {1} 中等待重试的消息',
  'There may be more: not all could be counted.': '未能全部统计，实际可能更多。',
  Failures: '失败次数',
  'Deliver now': '立即投递',
  'All groups receive the message {0} of {1} now, and not again when it was due.':
    '主题 {1} 的消息 {0} 将立即投递给所有消费组，到期时不再投递。',
  Discard: '丢弃',
  Discarded: '已丢弃',
  'Discard all': '全部丢弃',
  'Discard selected': '丢弃所选',
  'Resend selected': '重发所选',
  'Discard dead letters': '丢弃死信消息',
  Unresolved: '未处理',
  '{0} in all, at most {1} unresolved': '共 {0} 条，最多 {1} 条未处理',
  '{0} in all, {1} unresolved': '共 {0} 条，{1} 条未处理',
  'Only the selected ones': '仅限所选',
  'Select at least one dead letter.': '请至少选择一条死信消息。',
  '{0} has no unresolved dead letters': '消费组 {0} 没有未处理的死信消息',
  'Those that were already resent or discarded are skipped.': '已重发或已丢弃的消息将被跳过。',
  'Selected: {0}': '已选择：{0}',
  'Careful: these were already resent: {0}': '注意：以下消息已重发过：{0}',
  'Those stored since {0} are kept.': '{0} 之后存储的死信消息将保留。',
  '{0} does not receive {1} dead letters again.': '{1} 条死信消息将不再投递给消费组 {0}。',
  'They stay in the list, and can be resent individually until they expire.':
    '它们仍保留在列表中，过期前可单独重发。',
  'Time zone: {0}': '时区：{0}',
  'ordered by key': '按消息组顺序',
  compacted: '压缩',
  'Retry limit': '最大重试次数',
  'Default retry limit': '默认最大重试次数',
  '{0}, set by its consumers': '{0}（由消费者设置）',
  '{0}, unless its consumers set another': '{0}（消费者可另行设置）',
  'A send with the same deduplication key was dropped': '一次去重键相同的发送被丢弃',
  'Pending retry skipped or cancelled': '等待中的重试已被跳过或取消',
  'Fetched by a consumer: waiting, running or not yet committed':
    '已被消费者拉取：等待处理、正在处理或尚未提交位点',
  'This group has the corrected body.': '该消费组收到的是修正后的消息体。',
  'Corrected body, for {0}': '修正后的消息体（消费组 {0}）',
  'Body before the correction, {0} bytes': '修正前的消息体，{0} 字节',
  'Even if it is delivered again later': '即使稍后还会再次投递',
  '{0} would consume the message twice. Resend or retry it instead.':
    '消费组 {0} 会重复消费该消息。请改用重发或重试。',
  '{0} of {1} consumes the message {3} of {2} now, even if it has done so before.':
    '消费组 {1} 的客户端 {0} 将立即消费主题 {2} 的消息 {3}，即使此前已消费过。',
  'Enter a complete key or deduplication key that the producer set on the message, or its id.':
    '请输入生产者为消息设置的完整 Key、去重键或消息 ID。'
}
