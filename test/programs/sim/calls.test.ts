// tier: default
import t from 'tap'
import { type Call, type Copy, lostCalls } from './calls.ts'

function call(content: string, position: string | null, isTransaction = false): Call {
  return { content, position, isTransaction, callMs: 0, returnMs: 1 }
}

function queueOf(...contents: string[]): Copy[] {
  return contents.map((content, at) => ({ content, position: `0@${at}`, messageId: 'same' }))
}

t.test('each acknowledged call needs a copy of its own, where it was acknowledged', async t => {
  const copies = queueOf('a', 'a', 'a')
  t.strictSame(lostCalls([call('a', '0@0'), call('b', null), call('a', '0@2')], copies), [])
  t.match(lostCalls([call('a', '0@0'), call('a', '0@0')], copies), [/to two calls at 0@0/])
  t.match(lostCalls([call('b', '0@1')], copies), [/where a lies/])
  t.match(lostCalls([call('a', '0@3')], copies), [/where nothing lies/])
})

t.test('a transaction is stored as often as it was committed', async t => {
  const calls = [call('a', '0@7', true), call('a', null, true), call('a', '0@9', true)]
  t.strictSame(lostCalls(calls, queueOf('a', 'a')), [])
  t.match(lostCalls(calls, queueOf('a', 'b')), [/committed more often/])
})
