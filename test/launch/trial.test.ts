// tier: thorough (waits for retries in real time)
import t from 'tap'
import type { FastTrySession } from '../../src/launch/fastTry/session.ts'
import { exchangeMessages } from '../../src/launch/fastTry/trial.ts'
import { pause } from '../../src/platform/index.ts'
import { platform, startBroker } from '../broker/helpers.ts'
import { startNameServer } from '../namesrv/helpers.ts'

t.test("fast-try's first message waits for the template of new topics", async t => {
  const namesrvAddr = `127.0.0.1:${(await startNameServer(t)).server.port}`
  const lines: string[] = []
  const print = (line: string): void => void lines.push(line)
  const session = { platform, layout: { namesrvAddress: namesrvAddr }, credentials: {}, print }
  const exchanged = exchangeMessages(session as FastTrySession)
  // Longer than the producer's own retries.
  await Promise.race([exchanged, pause(platform.clock, 1_500)])
  await startBroker(t, { namesrvAddr })
  await exchanged
  t.equal(lines.length, 5)
})
