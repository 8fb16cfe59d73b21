// tier: default
import t from 'tap'
import { ClientError } from '../../src/client/index.ts'
import { GatewayStorages } from '../../src/gateway/index.ts'
import { RequestCode } from '../../src/protocol/index.ts'
import { backendOf, startCluster } from '../client/cluster.ts'

t.test('a gateway that starts while the leader changes waits for the next one', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const backend = backendOf(t, cluster)
  const { caller } = backend
  const call = caller.call.bind(caller)
  let asked = 0
  caller.call = async (address, code, ...rest) => {
    if (code === RequestCode.UPDATE_AND_CREATE_TOPIC && ++asked < 3)
      throw new ClientError('CONNECTION', 'the leader was killed')
    return call(address, code, ...rest)
  }
  const storages = await GatewayStorages.open(backend, 'MQTT_GATEWAY')
  storages.close()
  t.equal(asked, 3)
  t.ok(cluster.leader().topics.find('MQTT_GATEWAY'))
})
