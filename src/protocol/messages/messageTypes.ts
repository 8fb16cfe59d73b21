/**
 * Types of messages (RocketMQ's `TopicMessageType`). `grpc` is the number in `apache.rocketmq.v2`.
 * A message with the properties of several types gets the type with the highest `rank`.
 */
export const MESSAGE_TYPES = {
  NORMAL: { grpc: 1, rank: 0 },
  FIFO: { grpc: 2, rank: 3 },
  DELAY: { grpc: 3, rank: 4 },
  TRANSACTION: { grpc: 4, rank: 5 },
  LITE: { grpc: 5, rank: 1 },
  PRIORITY: { grpc: 6, rank: 2 }
} as const

export type MessageType = keyof typeof MESSAGE_TYPES
export const MESSAGE_TYPE_NAMES = Object.keys(MESSAGE_TYPES) as readonly MessageType[]

/** Attribute of a topic that names the type of its messages. MIXED accepts all types. */
export const TYPE_ATTRIBUTE = 'message.type'
export const TOPIC_TYPES = [...MESSAGE_TYPE_NAMES, 'UNSPECIFIED', 'MIXED'] as const
export type TopicType = (typeof TOPIC_TYPES)[number]

/**
 * Specifies for each type whether a message has its defining property, such as a message group for
 * FIFO.
 */
export type TypeMarks = Readonly<Record<Exclude<MessageType, 'NORMAL'>, boolean>>

export function messageTypeOf(marks: TypeMarks): MessageType {
  let found: MessageType = 'NORMAL'
  for (const type of MESSAGE_TYPE_NAMES)
    if (type !== 'NORMAL' && marks[type] && MESSAGE_TYPES[type].rank > MESSAGE_TYPES[found].rank)
      found = type
  return found
}

/** Returns the type that a stored topic names; undefined if it names none. */
export function topicTypeOf(
  topic: { readonly attributes?: Readonly<Record<string, string>> | undefined } | undefined
): TopicType | undefined {
  return topic?.attributes?.[TYPE_ATTRIBUTE] as TopicType | undefined
}

/** Returns the queue of a priority: its number, or the topic's last queue for higher ones. */
export function queueOfPriority(priority: number, writeQueueNums: number): number {
  return Math.max(0, Math.min(priority, writeQueueNums - 1))
}
