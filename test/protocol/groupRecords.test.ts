// tier: fast
import t from 'tap'
import { STORED_GROUPS } from '../../src/broker/cluster/registration/storedGroups.ts'
import { DrainStatus, groupRecordText, parseGroupRecord } from '../../src/protocol/index.ts'

t.test('the states of a drain keep the spelling of 0.5.0 on the wire and on disk', async t => {
  for (const [state, spelling] of [
    ['active', 'active'],
    ['read-only', 'drained'],
    ['draining', 'fenced'],
    ['drained', 'empty'],
    ['removed', 'removed']
  ] as const) {
    const record = { version: 1, state, cluster: 'C' }
    t.equal(groupRecordText(record), `1 ${spelling} C`)
    t.strictSame(parseGroupRecord(`1 ${spelling} C`, 0), record)
    const stored = `{"version":1,"state":"${spelling}","cluster":"C"}`
    t.equal(STORED_GROUPS.put('b', record).value, stored)
    t.strictSame(STORED_GROUPS.get({ values: () => new Map([['b', stored]]) }, 'b'), record)
    const item = { kind: 'lag', subject: 'T@G', count: 1, action: 'wait', reason: '' } as const
    const status = DrainStatus.of({ state, pending: [item] })
    const body = DrainStatus.encode(status)
    t.match(JSON.parse(String(body)), { state: spelling, debts: [item], pending: undefined })
    t.strictSame(DrainStatus.decode(body), status)
  }
})
