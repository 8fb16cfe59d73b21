import type { SetMessageRequestModeRequestBody } from '../../protocol/index.ts'
import { jsonValues, ValueMap } from './valueMap.ts'

/** How the clients of a group read a topic. */
export type RequestMode = Pick<SetMessageRequestModeRequestBody, 'mode' | 'popShareQueueNum'>

/** Modes of SET_MESSAGE_REQUEST_MODE, by `topic@group`. */
export const REQUEST_MODES = new ValueMap<RequestMode>('messageRequestMode', {
  ...jsonValues<RequestMode>(),
  encode: ({ mode, popShareQueueNum }) => JSON.stringify({ mode, popShareQueueNum })
})
