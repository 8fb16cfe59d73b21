// tier: fast
import t from 'tap'
import { newTopic } from '../../../src/broker/metadata/topics/index.ts'
import { SENT, SendValidator } from '../../../src/broker/produce/validation/index.ts'
import {
  DEDUPLICATION_KEY,
  encodeProperties,
  MessageProperty,
  ResponseCode,
  SendHeader
} from '../../../src/protocol/index.ts'
import { startBroker } from '../helpers.ts'

t.test('send stages', async t => {
  const broker = await startBroker(t)
  const topic = newTopic('T', 4)
  const check = (validator: SendValidator, name: string, value: string, settings = topic) => {
    const properties = encodeProperties([[name, value]])
    validator.scan(properties, 0, properties.length, 1)
    return validator.check(settings, 0, SENT, null, null, new SendHeader())
  }

  t.test('a message that needs a missing feature is rejected', async t => {
    const validator = new SendValidator(broker)
    for (const [name, value, feature] of [
      [MessageProperty.DELAY, '2', 'delayLevel'],
      [MessageProperty.TIMER_DELAY_MS, '5', 'timer'],
      [MessageProperty.TRAN_MSG, 'true', 'transaction'],
      [MessageProperty.PRIORITY, '1', 'priority'],
      [MessageProperty.LITE_TOPIC, 'a', 'lightQueue'],
      [MessageProperty.INNER_MULTI_DISPATCH, '%LMQ%a', 'lightQueue'],
      [DEDUPLICATION_KEY, 'k', 'deduplicationKey']
    ] as const)
      t.strictSame(check(validator, name, value), {
        code: ResponseCode.MESSAGE_ILLEGAL,
        remark: `this broker lacks a feature that the message needs: ${feature}`
      })
    t.equal(check(validator, MessageProperty.DELAY, '0'), null)
    t.equal(check(validator, MessageProperty.TRAN_MSG, 'false'), null)
  })

  t.test("a topic's stages are chosen once for each version of its settings", async t => {
    const validator = new SendValidator(broker)
    const asked: number[] = []
    validator.stages.add({ appliesTo: ({ perm }) => asked.push(perm) < 0 })
    for (const settings of [topic, topic, { ...topic, perm: 2 }, topic])
      check(validator, MessageProperty.TAGS, 'a', settings)
    t.strictSame(asked, [topic.perm, 2])
  })
})
