/**
 * The one list of accepted differences. Any other fails the differential test.
 * `npm run docs:reference` prints it into docs/reference/compatibility.md.
 */
import type { Difference } from '../comparison.ts'
import { ADMINISTRATION } from './administration.ts'
import { CONSUMPTION } from './consumption.ts'
import { GRPC } from './grpc.ts'
import { MESSAGES } from './messages.ts'
import { RESPONSES } from './responses.ts'

export const DIFFERENCES_BY_AREA: Readonly<Record<string, readonly Difference[]>> = {
  'Headers and remarks': RESPONSES,
  'Stored messages': MESSAGES,
  'Pulls, pops and queries': CONSUMPTION,
  'Offsets and administration': ADMINISTRATION,
  'The gRPC proxy': GRPC
}

export const DIFFERENCES: readonly Difference[] = Object.values(DIFFERENCES_BY_AREA).flat()
