// tier: default
import t from 'tap'
import { Cluster, type TestNode, until } from './cluster.ts'

const secret = (text: string, isRequired = true) => ({ secret: { text, isRequired } })

t.test('members that know the secret work together, others are rejected', async t => {
  const cluster = await Cluster.of(t, 3, secret('correct horse'))
  const [odd, ...others] = cluster.nodes as [TestNode, TestNode, TestNode]
  // The three found the group together.
  await cluster.start()
  const leader = await cluster.leader()
  leader.propose('first')
  await cluster.agreeOn(['first'])
  for (const wrong of [secret('battery staple'), { secret: undefined as never }]) {
    await odd.kill()
    const rest = await cluster.leader()
    rest.propose('not for all')
    await odd.start(wrong)
    await until(
      () => others.some(node => node.logged('Rejected n0') || node.logged('raftSecret')),
      'a word about it'
    )
    await new Promise(resolve => setTimeout(resolve, 500))
    t.notOk(odd.texts.includes('not for all'), 'nothing reaches it')
  }
  await odd.kill()
  await odd.start()
  await until(() => odd.texts.includes('not for all'), 'the log')
  for (const { lines } of cluster.nodes)
    t.notOk(JSON.stringify(lines).includes('correct horse'), 'the secret is in no log')
})

t.test('a running group gets a secret, one member after the other', async t => {
  const cluster = await Cluster.of(t, 3)
  await cluster.start()
  await cluster.leader()
  const texts: string[] = []
  for (const isRequired of [false, true])
    for (const node of cluster.nodes) {
      await node.kill()
      await node.start(secret('correct horse', isRequired))
      const leader = await cluster.leader()
      texts.push(`${node.id} ${isRequired}`)
      leader.propose(texts.at(-1)!)
      await cluster.agreeOn(texts)
    }
  t.equal(texts.length, 6)
})
