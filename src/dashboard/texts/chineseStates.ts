/** Texts about message states and recurring jobs; a part of `CHINESE`. */
export const CHINESE_STATES = {
  // Search
  'Find by key or id': '按 Key 或 ID 查找',
  'Messages with {0}': '包含 {0} 的消息',
  Open: '打开',
  '{0} was searched only in part: {1}': '只搜索了 {0} 的一部分：{1}',
  '{0} was not searched: {1}': '未能搜索 {0}：{1}',
  'Search the bodies of a topic': '按消息体搜索某个主题',
  'There may be older ones.': '可能还有更早的消息。',
  'Search the remaining topics': '继续搜索其余主题',

  // Groups
  'Waiting retries': '等待重试',
  'Next retries': '即将进行的重试',
  'including {0} in flight': '其中 {0} 条处理中',
  pop: 'POP',
  'The group pops without registered members, as through the JMS or MQTT gateway.':
    '该消费组以 POP 方式消费且没有注册的消费者，例如通过 JMS 或 MQTT 网关消费。',

  // States
  'Dead letter since {1}': '{1} 起成为死信',
  'Waiting for retry {0} at {1}': '等待第 {0} 次重试，时间 {1}',
  'Blocked by an earlier message': '等待更早的消息处理完毕',
  'Delivered and not acknowledged: redelivery at {1}': '已投递但未确认：将于 {1} 再次投递',
  'Retry {0} is not acknowledged: redelivery at {1}': '第 {0} 次重试未确认：将于 {1} 再次投递',
  'Being processed in retry {0}': '消费者正在处理第 {0} 次重试',
  'Retry {0} is waiting for a consumer': '第 {0} 次重试正在等待消费者',
  'Rate-limited until {1}': '因限流等待至 {1}',
  'Not due before {1}': '将于 {1} 到期投递',
  'Waiting for its transaction to commit': '等待事务提交或回滚',
  'Skipped: it is not retried': '已跳过：不再重试',
  'Dead letter that was discarded': '已丢弃的死信',
  Cancelled: '已取消',
  'Expired: its time to live has ended': '已过期：存活时间已到',
  'Consumed, or skipped after its time to live': '已消费，或在存活时间到期后被跳过',
  'Its transaction was not committed': '事务未提交，消息已作废',
  'Delivered: whether it failed is unknown': '已投递：无法确定是否失败',
  Unknown: '未知',
  'Broadcast: only its members know their progress': '广播消费：进度由各消费者自行保存',
  Consumed: '已消费',
  'Consumed in retry {0}': '第 {0} 次重试时消费成功',
  'Excluded by the filter {2}': '被过滤条件 {2} 排除',
  Progress: '进度',
  '{0} %': '{0}%',
  Stack: '堆栈',
  'Show the message that blocks it': '查看阻塞它的消息',
  'Later messages of its queue or key wait for it.': '同一队列或消息组的后续消息正在等待它。',
  'Resent at {0}.': '已于 {0} 重发。',
  'Or excluded by a filter: no registered member reports one.':
    '也可能已被过滤：没有在线的消费者，无法得知过滤条件。',
  Protected: '保护积压',
  'Full disks reject all sends instead of deleting the backlog of this group':
    '磁盘写满时拒绝所有发送，而不删除该消费者组的积压消息',
  'Retries and dead letters could not all be searched.': '未能搜索全部重试消息和死信消息。',
  '{0} further groups are not shown.': '另有 {0} 个消费组未显示。',
  'A group that began later, or skipped its backlog, counts as having consumed it.':
    '之后才开始消费或跳过了堆积的消费组，也显示为已消费。',

  // The rest of the page
  'This is its copy in {0}.': '这是该消息在 {0} 中的副本。',
  'Show the original': '查看原始消息',
  'Accepted, to be delivered later': '已接收，稍后投递',
  'Stored in its topic': '已存入主题',
  'Delivery {0} failed': '第 {0} 次投递失败',
  'Dead-lettered': '成为死信',
  Resent: '已重发',
  'Corrected and resent': '已修改并重发',
  'Sent by {0} in {1} ms': '由 {0} 发送，耗时 {1} 毫秒',
  'Handled by {0} in {1} ms': '由 {0} 消费成功，耗时 {1} 毫秒',
  'Failed at {0} after {1} ms': '在 {0} 处失败，耗时 {1} 毫秒',
  "Clients' traces are missing: {0}": '缺少客户端轨迹：{0}',
  Properties: '属性',
  'For brokers': 'Broker 内部属性',
  "Broker's id": 'Offset 消息 ID',

  // Actions
  'Correct and resend': '修改后重发',
  'Cancel message': '取消消息',
  'Several pending messages have the id {0}, and this would end all of them. Use mqadmin if you intend that.':
    '有多条未完成的消息使用 ID {0}，此操作会将它们全部终止。如确需如此，请使用 mqadmin。',
  'The state of the message for {0} has changed. Check it again.':
    '该消息在消费组 {0} 中的状态已改变，请重新查看。',
  '{0} receives the message {1} of {2} now.': '立即向消费组 {0} 投递主题 {2} 的消息 {1}。',
  '{0} does not retry the message {1} of {2}. Its page can resend it until it expires.':
    '消费组 {0} 将不再重试主题 {2} 的消息 {1}。消息过期前仍可在其页面重发。',
  'The message {1} of {2} becomes a dead letter of {0}, which continues without it.':
    '主题 {2} 的消息 {1} 将成为消费组 {0} 的死信，该消费组继续消费后续消息。',
  Abort: '中止',
  'Abort job': '中止任务',
  'The handler is signalled to stop. What it has already done is not undone.':
    '将通知处理函数停止；已完成的操作不会撤销。',
  'A consumer may still be working on it.': '消费者可能仍在处理该消息。',
  '{0} receives the message {1} of {2} again, with a fresh retry count, after later messages of its queue or key. Other groups do not.':
    '将向消费组 {0} 重新投递主题 {2} 的消息 {1}，重新计算重试次数，且排在其队列或消息组中较新的消息之后；其他消费组不受影响。',
  'The pending retry is dropped.': '正在等待的重试将被丢弃。',
  'Only text of up to 1 MiB can be corrected here.': '此处只能修改不超过 1 MiB 的文本消息体。',
  'Careful: the old body is JSON, and the new one is not.': '注意：原消息体是 JSON，新消息体不是。',
  'It keeps its id, keys and properties, and gets the new body.':
    '消息的 ID、Key 和属性保持不变，仅替换消息体。',
  'The message is no longer delayed.': '该消息已不在等待投递。',
  'No group receives the message {0} of {1}.': '主题 {1} 的消息 {0} 将不会投递给任何消费组。',

  // Recurring jobs
  'Recurring jobs': '周期任务',
  'Job name': '任务名称',
  'Recurring job': '周期任务',
  Schedule: '执行计划',
  'No recurring jobs.': '没有周期任务。',
  'Delete recurring job': '删除周期任务',
  '{0} has no recurring job {1}': '主题 {0} 没有周期任务 {1}',
  '{0} receives no further messages of {1} ({2}, {3}).':
    '主题 {0} 将不再收到任务 {1}（{2}，{3}）的消息。',
  'An application that defines the job at startup will recreate it.':
    '若应用在启动时设置该任务，它会再次出现。'
}
