// tier: default
import t from 'tap'
import { quarantinedEvent, siteEventText } from '../../src/admin/cluster/siteEvents.ts'

t.test('a quarantined store without messages has no times', async t => {
  const store = { directory: '/d', messages: new Map(), firstMs: 0, lastMs: 0, isPartial: false }
  const event = quarantinedEvent('n0', store)
  t.strictSame([event.firstMs, event.lastMs], [null, null])
  t.equal(
    siteEventText({ group: 'g', ...event }),
    'g: n0 has quarantined 0 messages that the group lacks: /d\n'
  )
})
