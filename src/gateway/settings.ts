import {
  bindAddressKey,
  intKey,
  type Keys,
  type ParsedKeys,
  passwordKey,
  protecting,
  stringKey
} from '../protocol/index.ts'

/** A port to listen on; 0 is any free one. */
export function portKey(port: number, doc: string) {
  return intKey(port, 'start', doc, 0, 65_535)
}

/** Keys that every gateway has. */
export const gatewayKeys = {
  namesrvAddr: stringKey(
    '',
    'start',
    'Name servers, separated by ";". The option -n takes precedence. Default: NAMESRV_ADDR.'
  ),
  rocketMQClusterName: stringKey(
    '',
    'start',
    'The cluster to serve, if several share the name servers. Default: that of the own account.'
  ),
  bindAddress: bindAddressKey('Address to listen on; empty for all.'),
  accessKey: protecting(
    stringKey(
      '',
      'start',
      'The gateway’s own account, if brokers require one; clients are then authenticated too.'
    )
  ),
  secretKey: passwordKey('start', 'Secret of accessKey.'),
  peerSecret: passwordKey(
    'start',
    'Signs the messages between the gateways of a protocol, so all need the same. Default: secretKey.'
  ),
  previousSecretKey: passwordKey(
    'start',
    'The former value of peerSecret, or of secretKey without it, while other gateways still have it.'
  )
} as const satisfies Keys

/** The values of `gatewayKeys`; undefined for those that are not set. */
export interface GatewaySettings {
  readonly namesrvAddr?: string | undefined
  readonly rocketMQClusterName?: string | undefined
  readonly bindAddress: string
  readonly accessKey?: string | undefined
  readonly secretKey?: string | undefined
  readonly peerSecret?: string | undefined
  readonly previousSecretKey?: string | undefined
}

/** Returns the settings that every gateway has, from its parsed file. */
export function gatewaySettingsOf({
  values,
  given
}: ParsedKeys<typeof gatewayKeys>): GatewaySettings {
  return {
    namesrvAddr: given('namesrvAddr'),
    rocketMQClusterName: given('rocketMQClusterName'),
    bindAddress: values.bindAddress,
    accessKey: given('accessKey'),
    secretKey: given('secretKey'),
    peerSecret: given('peerSecret'),
    previousSecretKey: given('previousSecretKey')
  }
}

/** Returns the items of a value that is separated by commas, without the spaces around them. */
export function itemsOf(text: string): string[] {
  return text
    .split(',')
    .map(item => item.trim())
    .filter(item => item !== '')
}
