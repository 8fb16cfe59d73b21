// tier: fast
import t from 'tap'
import { keptProperties, type StoreReason } from '../../src/protocol/index.ts'

const CONTENT = ['colour', 'constructor', 'KEYS', 'TAGS', '__SHARDINGKEY', '__LITE_TOPIC']
const OTHERS = ['UNIQ_KEY', 'RETRY_REASON', 'REAL_TOPIC', 'TRAN_MSG', 'DELAY', 'POP_CK']
const BY_BROKER = ['UNIQ_KEY', 'RETRY_REASON', 'REAL_TOPIC', 'TRAN_MSG', 'DELAY']
const KEPT: Record<StoreReason, string[]> = {
  retry: BY_BROKER,
  deadLetter: BY_BROKER,
  clientRetry: ['UNIQ_KEY', 'RETRY_REASON'],
  rateLimit: ['UNIQ_KEY', 'RETRY_REASON'],
  resend: ['UNIQ_KEY'],
  copy: [],
  relocation: ['UNIQ_KEY', 'RETRY_REASON', 'REAL_TOPIC']
}

t.test('a message keeps its content, and no send repeats its delay or transaction', async t => {
  const properties = new Map([...CONTENT, ...OTHERS].map(name => [name, 'x']))
  for (const [reason, kept] of Object.entries(KEPT))
    t.strictSame(
      [...keptProperties(properties, reason as StoreReason).keys()],
      [...CONTENT, ...kept],
      reason
    )
})
