/** Texts of the lists of topics and groups, a part of `CHINESE`. */
export const CHINESE_LISTS = {
  Size: '大小',
  'Largest lag': '最大堆积',
  Retention: '保留时间',
  'no limit': '不限',
  'until resolved': '直到处理完',
  'Log on disk: {0}': '磁盘上的日志：{0}',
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
