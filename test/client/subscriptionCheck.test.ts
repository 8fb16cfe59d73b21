// tier: default
import t from 'tap'
import { SubscriptionCheck } from '../../src/client/assignment/subscriptionCheck.ts'
import type { ClientInstance } from '../../src/client/cluster/instance.ts'
import { ClientError } from '../../src/client/index.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { ResponseCode } from '../../src/protocol/index.ts'

t.test('a consumer that may not list its group asks only once', async t => {
  const denial = { responseCode: ResponseCode.NO_PERMISSION }
  const query = t.captureFn(() => Promise.reject(new ClientError('REFUSED', 'denied', denial)))
  const instance = { caller: { query }, logger: silentLogger } as unknown as ClientInstance
  const check = new SubscriptionCheck(instance, 'G')
  for (let run = 0; run < 3; run++)
    await check.run({ address: 'broker:10911', clientIds: ['a', 'b'] }, () => ['T'])
  t.equal(query.calls.length, 1)
})
