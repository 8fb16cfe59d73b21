/** Texts about quotas, a part of `CHINESE`. */
export const CHINESE_QUOTAS = {
  Quotas: '配额',
  'Change quotas': '修改配额',
  '(default)': '（默认）',
  'Sent bytes per second': '每秒发送字节数',
  'Sent messages per second': '每秒发送消息数',
  'Read bytes per second': '每秒读取字节数',
  'Stored bytes': '存储字节数',
  'Rejected requests': '被拒绝的请求',
  Memory: '内存',
  Share: '份额',
  Used: '已用',
  Limit: '上限',
  'Usage / quota. Each broker group counts for itself.': '用量 / 配额。每个 Broker 组单独计算。',
  'Quotas have no effect on brokers without access control.':
    '未启用访问控制的 Broker 上，配额不生效。',
  'Empty: the default for all users': '留空：所有用户的默认配额',
  'Such as 10M, unlimited or default': '例如 10M、unlimited（不限）或 default（默认）',
  'A number, unlimited or default': '数字、unlimited（不限）或 default（默认）',
  'No broker belongs to {0}': '{0} 中没有 Broker'
}
