// tier: default
import t from 'tap'
import { LOADS } from '../../bench/harness/options.ts'
import { warmUntilLevel } from '../../bench/harness/warmUp.ts'

function warm(
  rateOf: (step: number) => number,
  warmUpSecondsMin = 0
): ReturnType<typeof warmUntilLevel> {
  let step = 0
  const measure = async () => ({
    messagesPerSecond: rateOf(step++),
    cpuMicrosPerMessage: {},
    residentMb: {}
  })
  return warmUntilLevel({ measure, warmUpSecondsMin }, LOADS[0]!, true)
}

t.test('a warm-up outlasts a dip, and ends three steps after the last rise', async t => {
  const rates = [10, 20, 15, 19, 40, 41, 39, 40, 99]
  t.same(await warm(step => rates[step]!), { seconds: 40, rates: rates.slice(0, -1), level: true })
})

t.test('a rate that keeps rising ends the warm-up at its limit, and is reported', async t => {
  t.match(await warm(step => 1.1 ** step), { seconds: 150, level: false })
})

t.test('an early plateau does not end the warm-up of a system with a minimum', async t => {
  t.match(await warm(step => (step < 7 ? 10 : 50), 40), { seconds: 55, level: true })
})

t.test('a system without the load has no warm-up', async t => {
  t.equal(await warmUntilLevel({ measure: async () => null }, LOADS[0]!, true), null)
})
