import { UNARY } from '../handlers.ts'
import { ACTIONS } from '../lite/liteSubscriptions.ts'
import { SERVICE } from '../service.ts'
import * as wire from '../wire/index.ts'
import type { EnumSchema, ServiceSchema } from './descriptors.ts'

const numbered = (names: readonly string[]): Record<string, number> =>
  Object.fromEntries(names.map((name, number) => [name, number]))

const enumeration = (
  name: string,
  values: EnumSchema['values'],
  ...fields: string[]
): EnumSchema => ({
  name,
  values,
  fields
})

/** The protocol's names, where `LANGUAGE_NAMES` has those of the remoting protocol. */
const LANGUAGES: Readonly<Record<string, string>> = {
  '': 'LANGUAGE_UNSPECIFIED',
  DOTNET: 'DOT_NET',
  GO: 'GOLANG'
}

/** `MessagingService`, as reflection describes it. */
export const MESSAGING: ServiceSchema = {
  name: SERVICE.replaceAll('/', ''),
  methods: {
    ...UNARY,
    ReceiveMessage: [wire.ReceiveMessageRequest, wire.ReceiveMessageResponse, 'responses'],
    Telemetry: [wire.TelemetryCommand, wire.TelemetryCommand, 'both']
  },
  enums: [
    enumeration('Code', wire.Code, 'Status.code'),
    enumeration('FilterType', wire.FilterType, 'FilterExpression.type'),
    enumeration('AddressScheme', wire.AddressScheme, 'Endpoints.scheme'),
    enumeration('Permission', wire.Permission, 'MessageQueue.permission'),
    enumeration(
      'MessageType',
      wire.MessageType,
      'MessageQueue.acceptMessageTypes',
      'SystemProperties.messageType'
    ),
    enumeration('DigestType', wire.DigestType, 'Digest.type'),
    enumeration('Encoding', wire.Encoding, 'SystemProperties.bodyEncoding'),
    enumeration(
      'ClientType',
      wire.ClientType,
      'Settings.clientType',
      'HeartbeatRequest.clientType'
    ),
    enumeration(
      'Language',
      numbered(wire.LANGUAGE_NAMES.map(name => LANGUAGES[name] ?? name)),
      'UA.language'
    ),
    enumeration(
      'TransactionResolution',
      wire.TransactionResolution,
      'EndTransactionRequest.resolution'
    ),
    enumeration(
      'TransactionSource',
      numbered(['SOURCE_UNSPECIFIED', 'SOURCE_CLIENT', 'SOURCE_SERVER_CHECK']),
      'EndTransactionRequest.source'
    ),
    enumeration('LiteSubscriptionAction', numbered(ACTIONS), 'SyncLiteSubscriptionRequest.action'),
    enumeration('Policy', numbered(['LAST', 'MIN', 'MAX']), 'OffsetOption.policy')
  ]
}
