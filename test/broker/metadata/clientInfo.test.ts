// tier: fast; needs: own-process
import process from 'node:process'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import t from 'tap'
import { FairLimits } from '../../../src/broker/core/limits/index.ts'
import { ClientIndex, type ClientInfo } from '../../../src/broker/metadata/clients/clientInfo.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import type { Connection } from '../../../src/remoting/index.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'

t.test('a membership in a group takes less than 350 bytes of the heap', async t => {
  setFlagsFromString('--expose-gc')
  const heapBytes = (): number => {
    runInNewContext('gc')()
    return process.memoryUsage().heapUsed
  }
  const clock = new FakeClock()
  const index = new ClientIndex(new FairLimits(clock, silentLogger), 'members')
  const groups = Array.from({ length: 20 }, () => new Map<number, ClientInfo>())
  const before = heapBytes()
  for (let id = 0; id < 1_000; id++) {
    const client = { clientId: `client-${id}`, user: 'u', account: 'a', language: 0, version: 1 }
    const connection = { id } as Connection
    for (const members of groups) index.join(members, client, connection, clock)
  }
  const bytes = (heapBytes() - before) / index.silentSince(Number.POSITIVE_INFINITY).length
  t.ok(bytes < 350, `${bytes}`)
})
