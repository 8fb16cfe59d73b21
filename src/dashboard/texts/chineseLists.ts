/** Texts of the lists of topics and groups, a part of `CHINESE`. */
export const CHINESE_LISTS = {
  Size: '大小',
  'Largest lag': '最大堆积',
  Retention: '保留时间',
  'no limit': '不限',
  'until resolved': '直到处理完',
  Owed: '须保留',
  'Oldest message': '最早消息',
  'Set retention': '设置保留时间',
  'Retention in hours': '保留时间（小时）',
  "0 for the brokers' retention": '0 表示使用 Broker 的保留时间',
  "The topic {0} gets the brokers' retention. Older messages stay only until they are consumed.":
    '主题 {0} 将使用 Broker 的保留时间。更早的消息只保留到被消费为止。',
  'The topic {0} keeps its messages for {1} hours. Older ones expire, even if they are not consumed.':
    '主题 {0} 的消息将保留 {1} 小时。更早的消息即使尚未消费也会过期。',
  'On disk: {0}': '磁盘占用：{0}',
  'not in a topic: {0}': '不属于任何主题：{0}',
  'Age of oldest': '最早消息已等待',
  'Caught up in': '预计追平',
  'up to date': '已追平',
  'not catching up': '堆积未减少',
  '{0} s': '{0} 秒',
  '{0} days': '{0} 天',
  'Sort ascending': '升序排列',
  'Sort descending': '降序排列',
  '≥: a part is missing. ≈: an estimate. –: unknown.': '≥：数据不完整。≈：估计值。–：未知。'
} as const
