// tier: default
import t from 'tap'
import { parseNameServers } from '../../src/client/index.ts'
import {
  accepts,
  subscriptionBody,
  tagSubscription
} from '../../src/client/message/subscription.ts'
import { resolveProducerOptions } from '../../src/client/send/producerOptions.ts'

t.test('a tag expression is read as brokers read it', async t => {
  const subscription = tagSubscription('T', ' TagA ||TagB || ', 7)
  t.strictSame([...subscription.tags], ['TagA', 'TagB'])
  t.strictSame(subscriptionBody(subscription), {
    classFilterMode: false,
    codeSet: [2_598_919, 2_598_920],
    expressionType: 'TAG',
    subString: 'TagA ||TagB ||',
    subVersion: 7,
    tagsSet: ['TagA', 'TagB'],
    topic: 'T'
  })
  t.ok(accepts(subscription, 'TagB'))
  t.notOk(accepts(subscription, 'TagC'))
  t.notOk(accepts(subscription, null))
  for (const all of ['*', '', ' ']) t.ok(accepts(tagSubscription('T', all, 0), null))
  t.throws(() => tagSubscription('T', ' || ', 0), { code: 'BAD_ARGUMENT' })
})

t.test('name servers are specified as a list or as a string', async t => {
  t.strictSame(parseNameServers('a:1; b:2 ;a:1'), ['a:1', 'b:2'])
  t.strictSame(parseNameServers(['a:1', 'b:2;c:3']), ['a:1', 'b:2', 'c:3'])
  t.strictSame(parseNameServers('a;[::1]'), ['a:9876', '[::1]:9876'], 'the port is 9876 by default')
  t.throws(() => parseNameServers('a:x'), { code: 'BAD_ARGUMENT' })
})

t.test("a producer's options are resolved, and need a group", async t => {
  const expected = { group: 'shop', retries: 7 }
  t.match(resolveProducerOptions({ producerGroup: 'shop', sendRetries: 7 }), expected)
  t.throws(() => resolveProducerOptions({} as never), { message: /producerGroup is missing/ })
})
