// tier: fast
import t from 'tap'
import type { Feature } from '../../../src/broker/core/feature.ts'
import { SystemTopic } from '../../../src/protocol/index.ts'
import { Group } from '../threeMembers.ts'

t.test('a send that arrives before the system topics exist still creates its topic', async t => {
  let onLead!: () => void
  const leads = new Promise<void>(resolve => {
    onLead = resolve
  })
  const early: Feature = { lead: () => onLead() }
  const { brokers } = await Group.start(t, {}, { features: [early] })
  await leads
  const { topics } = brokers.find(({ term }) => term.isActive)!
  const created = await topics.createBySend('Orders', SystemTopic.AUTO_CREATE, 4, 0, '10.0.0.1:1')
  t.match(created, { topicName: 'Orders', writeQueueNums: 4 })
})
