/** Texts of changes, their confirmations and exports, a part of `CHINESE`. */
export const CHINESE_CHANGES = {
  '{0}: {1} {2} → {3}': '{0}：{1} {2} → {3}',
  'The queues from {0} on stay readable until their messages are consumed.':
    '从队列 {0} 起的队列在其消息被消费完之前仍可读取。',
  'Keys move to other queues, so let ordered consumers catch up first.':
    '消息的 Key 将移到其他队列，请先让顺序消费者消费完堆积。',
  'Use only letters, digits, _, -, % and |': '只能使用英文字母、数字、_、-、% 和 |',
  'At least the write queues': '不少于写队列数',
  'The name is too long': '名称过长',
  'This was confirmed before, and has not been done again.': '此操作已确认过，未重复执行。',
  'This confirmation has expired, and may have been used. Check before you confirm again.':
    '此确认已失效，且可能已执行过。请检查后再确认。',
  '{0} is in the future: it is now {1}. To skip all messages, use "Skip backlog".':
    '{0} 是将来的时间，现在是 {1}。如需跳过所有消息，请使用“跳过堆积”。',
  'The group continues at {0}.': '消费组将从 {0} 继续消费。',
  'Addresses: {0} → {1}': '来源地址：{0} → {1}',
  'Output of the command': '命令的输出（英文）',
  started: '已开始',
  done: '已完成',
  'Resend all found': '重发所有查询结果',
  'Discard all found': '丢弃所有查询结果',
  'Only the unresolved ones that the search finds: {0}': '仅限查询到的未处理消息：{0}',
  'The search finds no unresolved dead letters.': '没有查询到未处理的死信消息。',
  'More than {0} were found. Narrow the search.': '查询结果超过 {0} 条，请缩小范围。',
  'Export as JSON Lines': '导出为 JSON Lines',
  'An export has all that the search finds. Excel cuts long bodies, and JSON Lines does not.':
    '导出包含所有查询结果。Excel 会截断过长的消息体，JSON Lines 不会。',
  'The format must be xlsx or jsonl': '格式必须是 xlsx 或 jsonl',
  'Only the beginning is shown.': '仅显示开头部分。',
  'Download the whole body': '下载完整消息体',
  'All in {0}': '{0} 中的全部',
  'These are not all: older messages were not searched yet.': '以上并非全部：更早的消息尚未查询。'
} as const
