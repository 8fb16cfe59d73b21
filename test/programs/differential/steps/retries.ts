/** Messages that a consumer sends back, until they are dead letters. */
import { dlqTopic, retryTopic } from '../../../../src/protocol/index.ts'
import { both } from '../comparison.ts'
import { anyContent } from '../contents.ts'
import type { Steps, World } from '../world.ts'
import { pullFrom } from './pullRequest.ts'
import { send, WAITS, withProperties } from './sends.ts'

async function retryingGroup(world: World, retryMaxTimes: number): Promise<string> {
  const group = await world.newGroup({ retryMaxTimes })
  world.created.topics.add(retryTopic(group)).add(dlqTopic(group))
  return group
}

/** Takes messages from a queue, so that delayed and committed ones are among them. */
async function sendBack(world: World): Promise<void> {
  const { dice, session } = world
  const { topic, queueId, end } = world.anyQueue()
  if (end === 0) return
  const group = await retryingGroup(world, dice.int(0, 16))
  const ends = { [retryTopic(group)]: 0, [dlqTopic(group)]: 0 }
  for (let rest = dice.int(1, 3); rest > 0; rest--) {
    let pulled = await pullFrom(world, topic, queueId, dice.int(0, end - 1))
    const maxReconsumeTimes = dice.int(0, 2)
    for (let isDead = false; !isDead; ) {
      const message = both(side => pulled[side].messages[0])
      const delayLevel = dice.pick([0, 0, 1, 5, -1])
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
      pulled = await pullFrom(world, target, 0, ends[target]! - 1)
    }
  }
}

/** What a consumer does if its send-back fails, and what an orderly consumer always does. */
async function sendToRetryTopic(world: World): Promise<void> {
  const { dice, session } = world
  const group = await retryingGroup(world, 16)
  const isDead = dice.chance(0.5)
  const content = withProperties(anyContent(dice), {
    RETRY_TOPIC: dice.pick(world.topics).name,
    DELAY: '3'
  })
  const counts = { reconsumeTimes: isDead ? 4 : 1, maxReconsumeTimes: 3 }
  const fields = { topic: retryTopic(group), queueId: 0, defaultTopicQueueNums: 1, ...counts }
  const situation = isDead ? 'dead letter from a client' : undefined
  await send(world, content, fields, { ...WAITS, situation })
  const target = isDead ? dlqTopic(group) : retryTopic(group)
  await session.filled(target, 0, 1)
  await pullFrom(world, target, 0, 0, { situation })
}

export const retrySteps: Steps<World> = [
  [1.5, sendBack],
  [0.5, sendToRetryTopic]
]
