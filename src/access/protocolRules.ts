import { anyAccount, operators, PUB, RequestCode, type Rule, SUB } from '../protocol/index.ts'
import { proxyRules, type Rules } from './rules.ts'

/**
 * Permissions for the operations of clients of other protocols. A proxy or gateway queries a broker
 * for them by `code`, a request that requires the same permission.
 */
export const protocolPermissions = {
  know: { code: RequestCode.CHECK_CLIENT_CONFIG, text: 'an account' },
  use: { code: RequestCode.SEND_REPLY_MESSAGE, text: '`Pub` or `Sub` on some topic' },
  route: { code: RequestCode.GET_ROUTEINFO_BY_TOPIC, text: '`Pub`, `Sub` or `Get` on the topic' },
  send: { code: RequestCode.SEND_MESSAGE, text: '`Pub` on the topic' },
  read: { code: RequestCode.PULL_MESSAGE, text: '`Sub` on the topic' },
  receive: { code: RequestCode.PULL_MESSAGE, text: '`Sub` on the topic and on the group' },
  join: { code: RequestCode.UNREGISTER_CLIENT, text: '`Sub` on the group' },
  operate: { code: RequestCode.UPDATE_BROKER_CONFIG, text: '`Update` on the cluster' }
} as const

export type ProtocolPermission = keyof typeof protocolPermissions

/** Rules that brokers apply to the access queries of proxies and gateways. */
export const accessQueryRules: Rules = new Map<number, Rule>([
  ...proxyRules,
  [protocolPermissions.know.code, anyAccount],
  // The handler also checks `AccessGate.isClient`.
  [protocolPermissions.use.code, anyAccount],
  [protocolPermissions.send.code, { actions: PUB, topic: 'topic' }],
  [protocolPermissions.receive.code, { actions: SUB, topic: 'topic', group: 'consumerGroup?' }],
  [protocolPermissions.join.code, { actions: SUB, group: 'consumerGroup' }],
  [protocolPermissions.operate.code, operators]
])

/**
 * Permissions for calls, packets and links of other protocols. `know` stands for those that touch
 * only what belongs to their own connection or session.
 */
export const protocolRules = {
  grpc: {
    QueryRoute: 'route',
    Heartbeat: 'know',
    NotifyClientTermination: 'know',
    SendMessage: 'send',
    EndTransaction: 'send',
    RecallMessage: 'send',
    QueryAssignment: 'receive',
    ReceiveMessage: 'receive',
    AckMessage: 'receive',
    ChangeInvisibleDuration: 'receive',
    ForwardMessageToDeadLetterQueue: 'receive',
    SyncLiteSubscription: 'receive',
    Telemetry: 'know',
    'Telemetry, for each topic of a producer': 'send',
    'Telemetry, for a consumer': 'join',
    'Telemetry, for each topic of a consumer': 'receive'
  },
  mqtt: {
    connect: 'know',
    'connect with a will': 'send',
    'connect with a session that lasts': 'use',
    "connect with another user's client id": 'operate',
    publish: 'send',
    subscribe: 'read',
    unsubscribe: 'know',
    puback: 'know',
    pubrec: 'know',
    pubrel: 'know',
    pubcomp: 'know',
    pingreq: 'know',
    disconnect: 'know'
  },
  amqp: {
    open: 'know',
    send: 'send',
    'receive, browse, subscribe': 'read',
    unsubscribe: 'read',
    "unsubscribe another user's subscription": 'operate',
    'create a temporary destination': 'use',
    'send to a temporary destination': 'use',
    'begin a transaction': 'use'
  }
} as const satisfies Record<string, Record<string, ProtocolPermission>>

/**
 * Returns the rule for a call or packet by its name. One without a rule is restricted to operators.
 */
export function protocolRuleOf(
  protocol: keyof typeof protocolRules,
  name: string
): ProtocolPermission {
  const rules: Readonly<Record<string, ProtocolPermission>> = protocolRules[protocol]
  return Object.hasOwn(rules, name) ? rules[name]! : 'operate'
}
