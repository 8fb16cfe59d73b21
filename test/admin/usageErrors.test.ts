// tier: default
import t from 'tap'
import { startCluster } from '../client/cluster.ts'
import { mqadmin } from '../launch/programs.ts'

t.test('a misspelt or incomplete command gets a suggestion', async t => {
  t.match(await mqadmin('updateTopik'), { status: 1, text: /Did you mean updateTopic\?/ })
  t.match((await mqadmin('help', 'topiclsit')).text, 'Did you mean topicList?')
  t.match((await mqadmin('resetOffset')).text, 'Did you mean resetOffsetByTime?')
})

t.test('mqadmin reports the attributes that it set, and a broker given to -n', async t => {
  const cluster = await startCluster(t, 1)
  const { address } = await cluster.settled()
  const update = ['updateTopic', '-b', address, '-t', 'Orders', '-a', '+order.by=KEY']
  t.match(
    (await mqadmin(...update, '-n', cluster.nameServer)).text,
    'order=false, attributes={order.by=KEY}]'
  )
  for (const command of [['topicList'], ['clusterList'], ['topicRoute', '-t', 'Orders'], ['check']])
    t.match(
      (await mqadmin(...command, '-n', address)).text,
      `${address} is a broker, not a name server: pass its name server to -n (${cluster.nameServer})`,
      command[0]!
    )
})
