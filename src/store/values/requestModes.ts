import type { SetMessageRequestModeRequestBody } from '../../protocol/index.ts'

/** Room of the log's values with the modes of SET_MESSAGE_REQUEST_MODE, by `topic@group`. */
export const REQUEST_MODES = 'messageRequestMode'

/** How the clients of a group read a topic. */
export type RequestMode = Pick<SetMessageRequestModeRequestBody, 'mode' | 'popShareQueueNum'>

/** Returns the value in the log. */
export function requestModeText({ mode, popShareQueueNum }: RequestMode): string {
  return JSON.stringify({ mode, popShareQueueNum } satisfies RequestMode)
}
