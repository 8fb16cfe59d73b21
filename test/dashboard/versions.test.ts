// tier: thorough (a cluster of three)
import { readFileSync } from 'node:fs'
import t from 'tap'
import type { Admin } from '../../src/client/index.ts'
import { eventually } from '../broker/helpers.ts'
import { startCluster } from '../client/cluster.ts'
import { openConsole } from './console.ts'

t.test('the first page follows an upgrade', async t => {
  const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }
  const cluster = await startCluster(t, 3)
  await cluster.settled()
  const [older, original] = cluster.brokers.map(({ address }) => address)
  const requests: Admin['brokers'] = Object.getPrototypeOf(cluster.admin.brokers)
  const { runtimeInfo, raftStatus } = requests
  t.teardown(() => void Object.assign(requests, { runtimeInfo, raftStatus }))
  requests.runtimeInfo = async function (address) {
    const info = new Map(await runtimeInfo.call(this, address))
    if (address === older) info.set('ledgermqVersion', '0.3.0')
    if (address === original) info.delete('ledgermqVersion')
    return info
  }
  requests.raftStatus = async function (address) {
    return { ...(await raftStatus.call(this, address)), featureLevel: 3, supportedFeatureLevel: 4 }
  }
  const console = await openConsole(t, cluster.nameServer)
  const pageWith = (...texts: string[]) =>
    eventually(async () => {
      const page = await console.text('/')
      return texts.every(text => page.includes(text)) ? page : null
    })
  const mixed = await pageWith(`LedgerMQ ${version}`, 'LedgerMQ 0.3.0', 'RocketMQ 5.5.0')
  t.match(mixed, /upgrade of C is under way.*1 × 0.3.0.*feature level 3/s)
  t.notMatch(mixed, /V5_5_0|upgradeFeatureLevel/)
  requests.runtimeInfo = runtimeInfo
  t.notMatch(await pageWith('b supports feature level 4'), 'under way')
})
