// tier: default
import t from 'tap'
import {
  type AllocationStrategy,
  allocateQueues,
  averageAllocation,
  circleAllocation,
  fixedAllocation,
  type MessageQueue,
  publishQueues,
  subscribeQueues,
  type TopicRoute
} from '../../src/client/index.ts'

function queues(count: number): MessageQueue[] {
  return Array.from({ length: count }, (_, queueId) => ({ topic: 'T', brokerName: 'b', queueId }))
}

function shares(strategy: AllocationStrategy, count: number, clients: string[]): number[][] {
  return clients.map(self =>
    allocateQueues(strategy, self, queues(count).reverse(), [...clients].reverse()).map(
      queue => queue.queueId
    )
  )
}

t.test(
  'members divide queues as the original does, whatever order they hear of each other in',
  async t => {
    const three = ['a', 'b', 'c']
    t.strictSame(shares(averageAllocation, 8, three), [
      [0, 1, 2],
      [3, 4, 5],
      [6, 7]
    ])
    t.strictSame(shares(averageAllocation, 6, three), [
      [0, 1],
      [2, 3],
      [4, 5]
    ])
    t.strictSame(shares(averageAllocation, 2, three), [[0], [1], []])
    t.strictSame(shares(circleAllocation, 8, three), [
      [0, 3, 6],
      [1, 4, 7],
      [2, 5]
    ])
    t.strictSame(allocateQueues(averageAllocation, 'x', queues(4), three), [], 'not listed')
    const fixed = fixedAllocation([queues(4)[2]!])
    t.strictSame(shares(fixed, 4, three), [[2], [2], [2]])
    // Every number of queues and members: each queue has exactly one owner.
    for (let count = 1; count <= 12; count++) {
      for (let members = 1; members <= 5; members++) {
        const clients = Array.from({ length: members }, (_, i) => `c${i}`)
        for (const strategy of [averageAllocation, circleAllocation]) {
          const all = shares(strategy, count, clients).flat()
          t.strictSame(
            all.sort((a, b) => a - b),
            queues(count).map(queue => queue.queueId)
          )
        }
      }
    }
  }
)

function route(perm: number, addresses: [number, string][], orderConf: string | null): TopicRoute {
  const data = { brokerName: 'b', readQueueNums: 3, writeQueueNums: 2, perm, topicSysFlag: 0 }
  return {
    topic: 'T',
    orderConf,
    queues: [data],
    brokers: [{ cluster: 'C', brokerName: 'b', addresses: new Map(addresses) }]
  }
}

t.test(
  'queues to send to need a leader and the permission, queues to read only the permission',
  async t => {
    const led: [number, string][] = [[0, 'x:1']]
    const headless: [number, string][] = [[2, 'x:1']]
    t.equal(publishQueues(route(6, led, null)).length, 2)
    t.equal(publishQueues(route(4, led, null)).length, 0)
    t.equal(publishQueues(route(6, headless, null)).length, 0)
    t.equal(publishQueues(route(6, headless, null), true).length, 2, 'a key keeps its queue')
    t.equal(publishQueues(route(6, led, 'b:5;gone:3')).length, 5)
    t.equal(subscribeQueues(route(6, headless, null)).length, 3)
    t.equal(subscribeQueues(route(2, led, null)).length, 0)
  }
)
