export type TopicChange =
  | { type: 'mappingSaved'; age: 'old' | 'new'; path: string }
  | { type: 'segmentsRemoved'; topic: string; queueId: number; count: number }
  | { type: 'queueMoved'; topic: string; queueId: number; from: string; to: string; offset: number }
  | { type: 'staticTopic'; topic: string; queues: number }

export type SpreadChange =
  | TopicChange
  | { type: 'topicSkipped'; name: string }
  | { type: 'topicCopied'; name: string; queues: number; brokerName: string }

export function topicChangeText(change: SpreadChange): string {
  switch (change.type) {
    case 'mappingSaved':
      return `The ${change.age} mapping data is written to file ${change.path}\n`
    case 'segmentsRemoved':
      return `queue ${change.queueId}: ${change.count} expired parts are removed\n`
    case 'queueMoved':
      return `queue ${change.queueId} moves from ${change.from} to ${change.to} at offset ${change.offset}\n`
    case 'staticTopic':
      return `static topic ${change.topic} has ${change.queues} queues\n`
    case 'topicCopied':
      return `topic ${change.name} has ${change.queues} queues at ${change.brokerName}\n`
    case 'topicSkipped':
      return `topic ${change.name} stays where it is: more queues would break its order\n`
  }
}
