// tier: thorough (simulates clusters)
import t from 'tap'
import { coreOnly } from './coreOnly.ts'
import { runSeed } from './run.ts'

for (const seed of [1, 2, 3, 4, 5, 6])
  t.test(`brokers without features lose no message in the failovers of seed ${seed}`, async t => {
    const { violations, acknowledged, elections } = await runSeed(seed, coreOnly)
    t.strictSame(violations, [])
    t.ok(acknowledged > 10, `${acknowledged} sends`)
    t.ok(elections > 1, `${elections} elections`)
  })
