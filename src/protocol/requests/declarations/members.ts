/** Requests between the members of a group. The supervisor loads this file alone. */
import { define } from '../define.ts'
import { int, long, optText, text } from '../fields.ts'

export const memberRequests = {
  /**
   * Wraps a client's request, whose own fields follow. `__LMQ_HELD` is the time that it has waited,
   * ms. `__LMQ_NL`: the receiver does not lead.
   */
  FORWARDED_REQUEST: define(9_900, ['peer', 'writes'], {
    fields: { __LMQ_CODE: int, __LMQ_ADDR: text, __LMQ_HELD: long },
    response: { __LMQ_NL: optText }
  }),
  /** Returns a random nonce for the INTRODUCTION, and the addresses that routes may list for it. */
  CHALLENGE: define(9_902, ['peer', 'changes'], {
    response: { __LMQ_NUMBER: optText, __LMQ_ADVERTISED: optText }
  }),
  /**
   * Proves that the sender knows the group's key, without containing it. A supervisor that relays a
   * client also reports the client's address, and has a second proof for a key that is outdated.
   */
  INTRODUCTION: define(9_901, ['peer', 'changes'], {
    fields: {
      __LMQ_PROOF: optText,
      __LMQ_RELAY_PROOF: optText,
      __LMQ_HOST: optText,
      __LMQ_PORT: optText
    }
  })
}
