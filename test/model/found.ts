/** Shrunk scenarios that have found a bug. Seeds would change whenever a command is added. */
import { type Scenario, type Step, scenarioOf } from './run.ts'

function send(fields: Partial<Extract<Step, ['send', unknown]>[1]> = {}): Step {
  const plain = { topic: 0, key: 'k0', priority: 0, failures: 0, delay: 'none' } as const
  return ['send', { ...plain, deduplication: null, withinMs: 60_000, ...fields }]
}

export const FOUND: Readonly<Record<string, Scenario>> = {
  'a consumer that starts while its topic is recreated does not pull and pop it': scenarioOf(73),
  'retention does not relocate a completed message beyond the markers of its step': scenarioOf(92),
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
  }
}
