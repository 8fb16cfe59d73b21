/** The requests that a broker holds until a message arrives. Relays must not wait for them. */
import { RequestCode } from './requestCodes.ts'

/** Long polls that change nothing. `pullAgain` makes the client repeat one immediately. */
export const PULL_CODES: ReadonlySet<number> = new Set([
  RequestCode.PULL_MESSAGE,
  RequestCode.LITE_PULL_MESSAGE
])

/** Long polls of POP consumers, whose responses must not be lost. */
export const POP_CODES: ReadonlySet<number> = new Set([
  RequestCode.POP_MESSAGE,
  RequestCode.POP_LITE_MESSAGE,
  RequestCode.NOTIFICATION
])
