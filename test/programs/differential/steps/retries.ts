/** Messages that a consumer sends back, until they are dead letters. */
import { dlqTopic, retryTopic } from '../../../../src/protocol/index.ts'
import { both } from '../comparison.ts'
import { anyContent } from '../contents.ts'
import type { Environment, Steps } from '../environment.ts'
import { pullFrom } from './pullRequest.ts'
import { send, WAITS, withProperties } from './sends.ts'

async function retryingGroup(environment: Environment, retryMaxTimes: number): Promise<string> {
  const group = await environment.newGroup({ retryMaxTimes })
  environment.created.topics.add(retryTopic(group)).add(dlqTopic(group))
  return group
}

/** Takes messages from a queue, so that delayed and committed ones are among them. */
async function sendBack(environment: Environment): Promise<void> {
  const { random, session } = environment
  const { topic, queueId, end } = environment.anyQueue()
  if (end === 0) return
  const group = await retryingGroup(environment, random.int(0, 16))
  const ends = { [retryTopic(group)]: 0, [dlqTopic(group)]: 0 }
  for (let rest = random.int(1, 3); rest > 0; rest--) {
    let pulled = await pullFrom(environment, topic, queueId, random.int(0, end - 1))
    const maxReconsumeTimes = random.int(0, 2)
    for (let isDead = false; !isDead; ) {
      const message = both(side => pulled[side].messages[0])
      const delayLevel = random.pick([0, 0, 1, 5, -1])
      await session.call('CONSUMER_SEND_MSG_BACK', side => ({
        offset: message[side].physicalOffset,
        group,
        delayLevel,
        originMsgId: message[side].properties.UNIQ_KEY,
        originTopic: topic,
        unitMode: false,
        maxReconsumeTimes
      }))
      isDead = delayLevel < 0 || message.theirs.reconsumeTimes >= maxReconsumeTimes
      const target = isDead ? dlqTopic(group) : retryTopic(group)
      await session.filled(target, 0, ++ends[target]!)
      pulled = await pullFrom(environment, target, 0, ends[target]! - 1)
    }
  }
}

/** What a consumer does if its send-back fails, and what an orderly consumer always does. */
async function sendToRetryTopic(environment: Environment): Promise<void> {
  const { random, session } = environment
  const group = await retryingGroup(environment, 16)
  const isDead = random.chance(0.5)
  const content = withProperties(anyContent(random), {
    RETRY_TOPIC: random.pick(environment.topics).name,
    DELAY: '3'
  })
  const counts = { reconsumeTimes: isDead ? 4 : 1, maxReconsumeTimes: 3 }
  const fields = { topic: retryTopic(group), queueId: 0, defaultTopicQueueNums: 1, ...counts }
  const situation = isDead ? 'dead letter from a client' : undefined
  await send(environment, content, fields, { ...WAITS, situation })
  const target = isDead ? dlqTopic(group) : retryTopic(group)
  await session.filled(target, 0, 1)
  await pullFrom(environment, target, 0, 0, { situation })
}

export const retrySteps: Steps<Environment> = [
  [1.5, sendBack],
  [0.5, sendToRetryTopic]
]
