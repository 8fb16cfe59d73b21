import type { Handler } from '../../core/handler.ts'
import type { MetadataContext } from '../context.ts'
import { lockQueues, unlockQueues } from './lockQueues.ts'

export const lockHandlers: readonly Handler<MetadataContext>[] = [lockQueues, unlockQueues]
