/** Shrunk scenarios that have found a bug. Seeds would change whenever a command is added. */
import type { Scenario, Step } from './run.ts'

function send(fields: Partial<Extract<Step, ['send', unknown]>[1]> = {}): Step {
  const plain = { topic: 0, key: 'k0', priority: 0, failures: 0, delay: 'none' } as const
  return ['send', { ...plain, deduplication: null, withinMs: 60_000, ...fields }]
}

export const FOUND: Readonly<Record<string, Scenario>> = {
  'an orderly consumer keeps its queues if its broker is down when their locks are due': {
    kinds: ['ordinary'],
    members: 1,
    timing: 1,
    steps: [
      ['wait', { ms: 18_500 }],
      ['restart', { how: 'kill', afterMs: 0 }],
      ['wait', { ms: 10_000 }],
      send({ failures: 2 })
    ]
  },
  'retention waits for deduplication keys in log time, also after a leadership transfer': {
    kinds: ['lite'],
    members: 3,
    timing: 2086,
    steps: [
      send({ delay: 'level', deduplication: 'd1' }),
      send({ delay: 'level', deduplication: 'd1' }),
      ['trim', {}]
    ]
  },
  'a job that is cancelled as it is leased is not retried': {
    kinds: ['priority'],
    members: 1,
    hasTwoGroups: true,
    timing: 9404,
    steps: [
      send({ failures: 2, deduplication: 'd0' }),
      ['cancel', { topic: 0, age: 0, by: 'messageId' }]
    ]
  },
  'a consumer that starts while its topic is recreated does not pull and pop it': {
    kinds: ['compacted', 'priority'],
    members: 3,
    timing: 3878,
    steps: [
      ['resend', { group: 3 }],
      ['recreateTopic', { topic: 1 }],
      ['transaction', { topic: 1, key: 'k0', failures: 1, end: 'commit' }],
      send({ key: 'k1', priority: 1, deduplication: 'd1', withinMs: 3000 }),
      ['killConsumers', { afterMs: 0 }],
      ['skip', { group: 2 }],
      ['reset', { group: 1, time: 2 }],
      send({ key: 'k1', failures: 1, delay: 'level', deduplication: 'd0', withinMs: 3000 }),
      ['reset', { group: 7, time: 9 }]
    ]
  },
  'retention does not relocate a completed message beyond the markers of its step': {
    kinds: ['ordinary'],
    members: 1,
    timing: 6172,
    steps: [
      send({ key: 'k2', priority: 1, failures: 3, delay: 'timer' }),
      send({ priority: 1, failures: 2, delay: 'level' }),
      send({ key: 'k2', priority: 1, failures: 1, deduplication: 'd0' }),
      ['restart', { how: 'kill', afterMs: 17 }],
      ['resend', { group: 9 }],
      ['resend', { group: 11 }],
      ['addQueue', { topic: 0 }],
      send({ key: 'k1', failures: 2, delay: 'timer', deduplication: 'd0' }),
      ['resend', { group: 5 }],
      ['wait', { ms: 5 }],
      ['addQueue', { topic: 0 }],
      ['toggleConsumer', { group: 9 }],
      send({ failures: 1, delay: 'timer', deduplication: 'd0' }),
      send({ key: 'k1', failures: 3, delay: 'timer' }),
      ['toggleConsumer', { group: 8 }],
      ['wait', { ms: 5 }],
      ['toggleConsumer', { group: 8 }],
      ['addQueue', { topic: 0 }],
      ['resend', { group: 2 }],
      ['killConsumers', { afterMs: 8 }],
      ['recreateTopic', { topic: 0 }],
      ['wait', { ms: 5 }],
      ['cancel', { topic: 0, age: 2, by: 'messageId' }],
      ['toggleConsumer', { group: 5 }],
      [
        'chain',
        { habits: ['plain', 'lingers', 'failsAfter'], fault: 'killConsumers', afterMs: 56 }
      ],
      ['toggleConsumer', { group: 8 }],
      ['resend', { group: 6 }],
      send({ failures: 1, delay: 'timer' }),
      ['transaction', { topic: 0, key: 'k2', failures: 0, end: 'checkRollsBack' }],
      send({ key: 'k1', priority: 2, failures: 3, withinMs: 3000 }),
      ['skip', { group: 0 }],
      ['cancel', { topic: 0, age: 0, by: 'messageId' }],
      ['trim', {}],
      send({ key: 'k1', priority: 2, failures: 1, delay: 'timer', deduplication: 'd0' }),
      send({ failures: 2, deduplication: 'd0', withinMs: 3000 })
    ]
  },
  'a lite consumer that starts while the only broker is down waits for it': {
    kinds: ['lite'],
    members: 1,
    timing: 1,
    steps: [
      ['toggleConsumer', { group: 1 }],
      ['restart', { how: 'kill', afterMs: 0 }],
      ['wait', { ms: 50 }],
      ['toggleConsumer', { group: 1 }]
    ]
  },
  'a reset outlives a consumer that dies before it has committed anything': {
    kinds: ['ordinary'],
    members: 1,
    timing: 1,
    steps: [
      send({ failures: 1 }),
      ['reset', { group: 1, time: 0 }],
      ['reset', { group: 1, time: 0 }],
      ['killConsumers', { afterMs: 0 }]
    ]
  },
  'a reset reaches a running consumer soon after its broker has restarted': {
    kinds: ['ordinary'],
    members: 1,
    timing: 1,
    steps: [send(), ['restart', { how: 'kill', afterMs: 20 }], ['reset', { group: 0, time: 0 }]]
  },
  'a reset of an orderly consumer does not race with the commit of its new offset': {
    kinds: ['ordinary', 'compacted'],
    members: 1,
    timing: 2_856,
    steps: [
      send({ topic: 1, key: 'k2' }),
      send({ key: 'k1' }),
      ...[1, 3, 1, 3, 1, 3].map((group): Step => ['reset', { group, time: 0 }])
    ]
  },
  'a duplicate may name an older holder of its key in another broker group': {
    kinds: ['byKey'],
    members: 1,
    hasTwoGroups: true,
    timing: 1,
    steps: [
      send({ key: 'k2', deduplication: 'd0' }),
      ['wait', { ms: 4_000 }],
      send({ deduplication: 'd0', withinMs: 3_000 }),
      send({ deduplication: 'd0' })
    ]
  },
  'a full disk keeps the deduplication window of a delayed message that it relocates': {
    kinds: ['compacted'],
    members: 1,
    hasDefaults: true,
    timing: 5_858,
    steps: [
      send({ delay: 'long', deduplication: 'd1' }),
      ['trim', {}],
      send({ deduplication: 'd1' })
    ]
  },
  'a jump of the log time during a sync is a cause of a slow disk': {
    kinds: ['byKey'],
    members: 1,
    hasTwoGroups: true,
    hasQuota: true,
    timing: 2_707,
    steps: [
      ['addQueue', { topic: 11 }],
      ['resend', { group: 4 }],
      ['reset', { group: 2, time: 9 }],
      send({ topic: 7, key: 'k2', priority: 2 }),
      ['reset', { group: 5, time: 7 }],
      ['wait', { ms: 4_000 }],
      ['reset', { group: 9, time: 5 }],
      ['toggleConsumer', { group: 8 }],
      ['reset', { group: 8, time: 4 }],
      [
        'debounce',
        {
          topic: 'drafts-byKey',
          key: 'k1',
          calls: [
            { gapMs: 0, fails: true },
            { gapMs: 0, fails: false }
          ],
          hasBacklog: false,
          fault: 'addQueue'
        }
      ],
      ['wait', { ms: 50 }],
      ['transaction', { topic: 9, key: 'k2', failures: 3, end: 'checkRollsBack' }],
      ['sendAgain', { seed: 169, fault: 'kill', afterMs: 10 }],
      ['resend', { group: 5 }],
      ['trim', {}],
      send({ topic: 1, key: 'k1', delay: 'long', deduplication: 'd0' }),
      ['resend', { group: 8 }]
    ]
  }
}
