// tier: default
import t from 'tap'
import { withCpuLimit } from '../../src/platform/index.ts'

t.test('endless work times out', async t => {
  const endless = (): void => {
    for (;;);
  }
  t.throws(() => withCpuLimit(20, endless), /exceeds the work limit/)
  t.throws(() => withCpuLimit(20, () => JSON.parse('{')), { name: 'SyntaxError' })
})

t.test('time without a processor does not count', async t => {
  let starts = 0
  const result = withCpuLimit(200, () => {
    // The first attempt gets no processor until it is stopped.
    if (++starts === 1) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
    return 'done'
  })
  t.equal(result, 'done')
})
