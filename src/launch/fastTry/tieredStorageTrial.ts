import { Admin, Producer } from '../../client/index.ts'
import { pause } from '../../platform/index.ts'
import type { Member } from './layout.ts'
import { clientOptionsOf, type FastTrySession } from './session.ts'

const TOPIC = 'FastTryHistory'
const GROUP = 'fast_try'
/** More than two segments in total. */
const MESSAGES = 40
const BODY_BYTES = 64 * 1024
const LIMIT_MS = 90_000
const POLL_MS = 500

/**
 * Sends a few segments of messages, waits until the first is trimmed from local disks, and reads it
 * from the bucket.
 */
export async function readFromBucket(session: FastTrySession, leader: Member): Promise<void> {
  const { layout, platform, print } = session
  const { clock, random } = platform
  const options = { ...clientOptionsOf(session), producerGroup: GROUP }
  const producer = new Producer(options)
  const admin = new Admin(options)
  const logOffset = async (which: 'Min' | 'Max'): Promise<number> => {
    const info = await admin.brokers.runtimeInfo(`127.0.0.1:${leader.port}`)
    return Number(info.get(`commitLog${which}Offset`))
  }
  try {
    await producer.start()
    const first = await producer.send({ topic: TOPIC, body: 'Hello from the bucket' })
    const position = await logOffset('Max')
    for (let i = 0; i < MESSAGES; i++)
      await producer.send({ topic: TOPIC, body: random.bytes(BODY_BYTES) })
    print(`Sent ${MESSAGES + 1} messages. Waiting for the first one to leave the disks …`)
    const endMs = clock.monotonicMs() + LIMIT_MS
    while ((await logOffset('Min')) < position) {
      if (clock.monotonicMs() > endMs)
        throw new Error(`It is still on the disks: see the logs in ${layout.stateDirectory}/logs.`)
      await pause(clock, POLL_MS)
    }
    const { messages } = await admin.messages.pull(first.queue, first.queueOffset, {
      maxMessages: 1
    })
    print(`The disks now begin at byte ${await logOffset('Min')} of the log.`)
    print(
      `Read "${messages[0]?.body}" from s3://history/mq on port ${layout.objectStoreMember.port}.`
    )
  } finally {
    await Promise.all([producer.close(), admin.close()])
  }
}
