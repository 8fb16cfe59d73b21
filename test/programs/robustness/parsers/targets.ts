/** The files in `targets`. Each exports the `parsers` of one interface. */
export const TARGET_NAMES: readonly string[] = [
  'frames',
  'bodies',
  'messages',
  'texts',
  'proxy',
  'gateways',
  'raft',
  'files',
  'rocketmq'
]
