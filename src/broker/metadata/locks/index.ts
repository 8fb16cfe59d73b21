import type { Handlers } from '../../core/handler.ts'
import type { MetadataContext } from '../context.ts'
import { lockQueues, unlockQueues } from './lockQueues.ts'

export const lockHandlers: Handlers<MetadataContext> = { ...lockQueues, ...unlockQueues }
