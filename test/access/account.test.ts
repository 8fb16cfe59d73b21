// tier: default
import t from 'tap'
import { Account } from '../../src/access/account.ts'
import { SUB } from '../../src/protocol/index.ts'

const HOST = { remoteHost: '10.0.0.1', remoteHostBytes: Buffer.alloc(8) }

function accountOf(name: string, isSuper: boolean): Account {
  return new Account({ name, secretKey: 'secret', isSuper, enabled: true, policies: null })
}

t.test('the cached decisions of all accounts have one limit', async t => {
  const first = accountOf('first', false)
  const decide = () => first.decide('Topic', 'Orders', SUB, HOST)
  // Other tests of this process may have filled the cache, so that the first call evicts.
  decide()
  const cached = decide()
  t.equal(decide(), cached)
  for (let team = 0; team < 100; team++) {
    const account = accountOf(`team${team}`, true)
    for (let topic = 0; topic < 1_000; topic++) account.decide('Topic', `T${topic}`, SUB, HOST)
  }
  t.not(decide(), cached)
  t.equal(decide().outcome, null)
})
