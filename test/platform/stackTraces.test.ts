// tier: default
import t from 'tap'
import { mapStackTraces } from '../../src/platform/index.ts'

t.test('stack traces name the sources', t => {
  const { prepareStackTrace } = Error
  t.teardown(() => {
    Error.prepareStackTrace = prepareStackTrace
  })
  mapStackTraces()
  const [text, first = ''] = new TypeError('why').stack!.split('\n')
  t.equal(text, 'TypeError: why')
  t.match(first, /^ {4}at .*\/test\/platform\/stackTraces\.test\.ts:11:\d+\)?$/)
  const inNode = new Error('x', { cause: [1].map(() => new Error('y').stack)[0] })
  t.match(inNode.cause, / at Array\.map \(<anonymous>\)/)
  t.end()
})
