/** Texts about what needs attention, delayed messages and dead letters, a part of `CHINESE`. */
export const CHINESE_JOBS = {
  'Needs attention': '需要处理',
  Until: '截止',
  '{0}: {2}': '{0}：{2}',
  'Unresolved dead letters of {0}: {1}': '消费组 {0} 有 {1} 条未处理的死信消息',
  'Stuck keys of {0} in {2}: {1}': '消费组 {0} 在主题 {2} 中有 {1} 个阻塞的消息组',
  'The lag of {0} is growing: {1}': '消费组 {0} 的堆积正在增长：{1}',
  '{0} has no consumer, and a lag of {1}': '消费组 {0} 没有在线的消费者，堆积 {1} 条',
  '{0} is jammed: it has consumers and a lag of {1}, but makes no progress':
    '消费组 {0} 已停滞：有在线的消费者，堆积 {1} 条，但没有进展',
  Jobs: '任务',
  'Drain, step 1 of 3: producers switch to the other groups.':
    '排空第 1 步（共 3 步）：生产者切换到其他 Broker 组。',
  'Drain, step 2 of 3: the group rejects sends, and moves its remaining data.':
    '排空第 2 步（共 3 步）：该组拒绝发送，并迁移剩余数据。',
  'Drain, step 3 of 3: the group is drained. Stop it, and run mqadmin removeBrokerGroup -b {0}.':
    '排空第 3 步（共 3 步）：该组已排空。请停止它，然后运行 mqadmin removeBrokerGroup -b {0}。',
  'The drain advances only while mqadmin drainBrokerGroup -b {0} runs. That command also counts static topics and the state of gateways.':
    '只有 mqadmin drainBrokerGroup -b {0} 运行时，排空才会推进。该命令还会统计静态主题和网关状态。',
  'To be moved': '待迁移',
  Left: '剩余',
  '{0} moved, {1} left.': '已迁移 {0}，剩余 {1}。',
  'feature level {0}': '特性级别 {0}',
  'An upgrade of {0} is under way. Its members: {1}.': '{0} 正在升级。成员版本：{1}。',
  '{0} supports feature level {1}. Run mqadmin upgradeFeatureLevel when you no longer need a downgrade.':
    '{0} 支持特性级别 {1}。确定不再降级后，请运行 mqadmin upgradeFeatureLevel。',
  '{0} is paused, and has a lag of {1}': '消费组 {0} 已暂停，堆积 {1} 条',
  'uptime {0}': '已运行 {0}',
  Resume: '恢复',
  paused: '已暂停',
  'partly paused': '部分暂停',
  'Pause group': '暂停消费组',
  'Resume group': '恢复消费组',
  'The group is paused.': '消费组已暂停。',
  '{0} receives messages again in {1}.': '{0} 将在 {1} 中恢复接收消息。',
  '{0} receives no further messages of any topic in {1}. Its members finish what they have received.':
    '{0} 将不再接收 {1} 中任何主题的消息。其成员会处理完已收到的消息。',
  '{0} is down, and cannot apply the change now.': '{0} 不可用，暂时无法应用此更改。',
  'The client owns no queue. Workers and POP consumers share all queues.':
    '该客户端没有独占的队列。Worker 和 POP 消费者共享所有队列。',
  'The offset of workers is their oldest unfinished job, so these figures include the finished jobs after it.':
    'Worker 的消费位点是最早的未完成任务，因此这些数字包含其后已完成的任务。',
  worker: 'Worker',
  'gRPC push': 'gRPC Push 消费者',
  'gRPC simple': 'gRPC Simple 消费者',
  shared: '共享',
  'Permission denied': '没有权限',
  'Jobs of {0} in {1}': '消费组 {0} 在主题 {1} 中的任务',
  Running: '运行中',
  Delayed: '延迟中',
  Retrying: '等待重试',
  Dead: '死信',
  'Why jobs wait': '等待原因',
  'All members are paused.': '所有消费者均已暂停。',
  'All {0} slots of globalConcurrency are taken.': 'globalConcurrency 的 {0} 个名额已全部占用。',
  'All {0} handlers of its members are busy (concurrency).':
    '消费者的 {0} 个并发名额已全部占用（concurrency）。',
  'The group starts at most {0} per second (ratePerSecond).':
    '消费组每秒最多启动 {0} 个任务（ratePerSecond）。',
  'Each key starts at most {0} per second (rateByKey).':
    '每个 Key 每秒最多启动 {0} 个任务（rateByKey）。',
  'They wait for earlier messages of their key or queue.': '正在等待同一消息组或队列中更早的消息。',
  '{0} more have other reasons.': '另有 {0} 条为其他原因。',
  'Sent by its step': '其原子步骤发送的消息',
  'The broker group {0} is missing.': 'Broker 组 {0} 已失联。',
  'catching up': '追赶中',
  '{0} has no leader.': '{0} 没有 Leader。',
  '{0} of {1} is {2}.': '{1} 的 {0}：{2}。',
  '{0} stops if one more voter is lost.': '再有一个投票成员故障，{0} 就会停止服务。',
  'The proxy {0} is {1}.': 'Proxy {0} {1}。',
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
