import { brokerCodes } from './broker.ts'
import { clientCodes } from './client.ts'
import { conditionsCodes } from './conditions.ts'
import { gatewaysCodes } from './gateways.ts'
import type { LogCodes } from './logCode.ts'
import { platformCodes } from './platform.ts'
import { raftCodes } from './raft.ts'
import { securityCodes } from './security.ts'
import { storeCodes } from './store.ts'
import { toolsCodes } from './tools.ts'

export type { LogCode, LogCodes } from './logCode.ts'

/** Every code that a WARN or ERROR line can begin with. */
export const logCodes: LogCodes = {
  ...raftCodes,
  ...storeCodes,
  ...brokerCodes,
  ...conditionsCodes,
  ...clientCodes,
  ...gatewaysCodes,
  ...platformCodes,
  ...toolsCodes,
  ...securityCodes
}
