/** Texts about the expected servers, a part of `CHINESE`. */
export const CHINESE_SERVERS = {
  Servers: '服务',
  Server: '服务',
  Since: '起始时间',
  stopping: '正在停止',
  stopped: '已停止',
  missing: '失联',
  Retire: '下线',
  'Retire server': '下线服务',
  'No server {0}': '没有服务 {0}',
  '{0} is running, or is a name server': '{0} 正在运行，或者是 NameServer',
  'The brokers no longer expect {0}, unless it starts again.':
    'Broker 不再监控 {0}，除非它再次启动。'
}
