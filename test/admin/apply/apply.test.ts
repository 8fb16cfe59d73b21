// tier: thorough (starts several clusters)
import { statSync } from 'node:fs'
import t from 'tap'
import { Producer } from '../../../src/client/index.ts'
import { type Cluster, startCluster } from '../../client/cluster.ts'
import { Operator, twoGroups } from './operator.ts'

const NOTHING = 'No changes.\n'
const SECURED = {
  authenticationEnabled: 'true',
  authorizationEnabled: 'true',
  initAuthenticationUser: JSON.stringify({ username: 'root', password: 'root-secret' }),
  innerClientAuthenticationCredentials: JSON.stringify({ accessKey: 'inner', secretKey: 'secret' })
}

const topicAt = (cluster: Cluster, name: string) => cluster.leader().topics.find(name)

t.test('a cluster of two broker groups', async t => {
  const [operator, b, c] = await twoGroups(t)
  const send = (topic: string, queue: number) =>
    operator.output(`sendMessage -t ${topic} -p body -b b -i ${queue}`)

  t.test('a plan shows what is created, and a second run changes nothing', async t => {
    operator.write('shop.txt', '\uFEFFsecret\r\n')
    const file = `topics:
  Plain: { queues: 2, retentionHours: 720, brokerGroups: [c] }
consumerGroups:
  plain: { retries: 5 }
users:
  plain:
    passwordFile: shop.txt
    policies: [{ resources: [Topic:Plain], actions: [Sub, Pub] }]
quotas:
  plain: { storedBytes: 50G }
`
    const diff = await operator.apply(file, '--diff --exitCode')
    t.equal(diff.status, 2)
    t.match(
      diff.out,
      '+ topic Plain\n    + brokerGroups: [c]\n    + queues: 2\n    + retentionHours: 720\n'
    )
    t.match(diff.out, '+ policy: Allow Pub, Sub on Topic:Plain\n')
    t.match(diff.out, /Plan: 4 to create, 0 to change, 0 to delete.\n$/)
    t.notMatch(diff.out, 'secret')
    t.equal(await operator.applied(file, '--diff --skipPasswordFiles'), diff.out)
    t.notOk(topicAt(c, 'Plain'), '--diff changes nothing')
    t.match(await operator.applied(file), /Applied: 4 created, 0 changed, 0 deleted.\n$/)
    t.match(topicAt(c, 'Plain'), { writeQueueNums: 2, attributes: { 'reserve.time': '720' } })
    t.notOk(topicAt(b, 'Plain'))
    t.equal(c.leader().auth.user('plain')?.password, 'secret')
    const again = await operator.apply(Buffer.from(`\uFEFF${file}`, 'utf16le'), '--diff --exitCode')
    t.match(again, { status: 0, out: /^(Note.*\n)*No changes.\n$/ })
    await operator.applied(file.replace('[Topic:Plain]', '[Topic:Other]'))
    t.notMatch(
      await operator.output('getAcl -c C -s User:plain'),
      'Plain',
      'the omitted topic is revoked'
    )
  })

  t.test('one problem stops the whole file, and all are listed', async t => {
    await operator.applied('topics: { Fixed: { cleanupPolicy: COMPACTION, queues: 1 } }')
    const { status, err } = await operator.apply(`topics:
  Fine:
  Fixed: { cleanupPolicy: DELETE }
  Twofold: { type: PRIORITY, orderBy: KEY }
  Nowhere: { brokerGroups: [x] }
  TBW102:
  Mixed: { type: MIXED }
consumerGroups:
  fine: { forbiddenTopics: [Missing] }
users:
  newcomer:
quotas:
  nobody: { topics: 1 }
`)
    t.equal(status, 1)
    for (const part of [
      'cleanupPolicy cannot change',
      'topic Twofold: order.by',
      'x is not one of b, c',
      'TBW102: the brokers manage',
      'no topic Missing',
      'needs a passwordFile',
      'no such user',
      'needs enableMixedMessageType',
      'nothing was changed'
    ])
      t.match(err, part)
    t.notOk(topicAt(b, 'Fine'))
    t.match(
      (await operator.apply('users: { a: { passwordFile: lost.txt } }')).err,
      /user a: passwordFile: .*lost.txt/
    )
    t.match(
      (await operator.apply('users: { a: { password: abc } }')).err,
      'only from standard input'
    )
    t.match((await operator.run('apply -f a.yml -f b.yml')).err, 'only once')
  })

  t.test('omitted settings are kept, and a paused group stays paused', async t => {
    await operator.applied(
      'topics: { Kept: { queues: 16, type: DELAY } }\nconsumerGroups: { kept: { retries: 3, paused: true } }'
    )
    const file =
      'owns: [Kept, kept]\ntopics: { Kept: { retentionHours: 9 } }\nconsumerGroups: { kept: { ordered: true } }'
    t.match(
      await operator.applied(file),
      'Note: topic Kept keeps what the file omits: type: DELAY.'
    )
    t.match(topicAt(b, 'Kept'), { writeQueueNums: 16, attributes: { 'message.type': 'DELAY' } })
    t.match(b.leader().groups.find('kept'), { retryMaxTimes: 3, consumeEnable: false })
    t.match(await operator.applied(file, '--prune'), '~ retries: 3 -> 16')
    t.strictSame(topicAt(c, 'Kept')?.attributes, { 'reserve.time': '9' })
    t.equal(topicAt(c, 'Kept')?.writeQueueNums, 16)
    t.match(c.leader().groups.find('kept'), { retryMaxTimes: 16, consumeEnable: false })
  })

  t.test('what would hide or delete messages, or move keys, needs an option', async t => {
    await operator.applied('topics: { Full: { queues: 4 }, Fifo: { queues: 2, type: FIFO } }')
    await send('Full', 3)
    await send('Fifo', 1)
    for (const setting of [
      'retentionHours: 1',
      'readable: false',
      'brokerGroups: [c]',
      'queues: 2, readQueues: 2'
    ]) {
      const outcome = await operator.apply(`topics: { Full: { ${setting} }, Bystander: {} }`)
      t.match(
        outcome,
        { status: 1, out: /needs --allowDataLoss/, err: /nothing was changed/ },
        setting
      )
    }
    t.notOk(topicAt(b, 'Bystander'))
    const fewer = 'topics: { Full: { queues: 2 } }'
    await operator.applied(fewer)
    t.match(
      topicAt(b, 'Full'),
      { writeQueueNums: 2, readQueueNums: 4 },
      'its message stays visible'
    )
    t.match(topicAt(c, 'Full'), { writeQueueNums: 2, readQueueNums: 2 })
    t.equal(await operator.applied(fewer), NOTHING)
    await operator.applied('topics: { Full: { brokerGroups: [c] } }', '--allowDataLoss')
    t.same(
      (await b.admin.route('Full')).queues.map(({ brokerName }) => brokerName),
      ['c']
    )
    const more = 'topics: { Fifo: { queues: 3 } }'
    t.match(await operator.apply(more, '--allowDataLoss'), { status: 1, err: /add --moveKeys/ })
    await operator.applied(more, '--moveKeys')
    t.equal(topicAt(b, 'Fifo')?.writeQueueNums, 3)
  })

  t.test("pruning one team's file leaves the other's alone", async t => {
    operator.write('team.txt', 'secret')
    const fileOf = (team: string, names: readonly string[]): string => {
      const section = (value: string) =>
        `{ ${names.map(name => `${team}-${name}: ${value}`).join(', ')} }`
      return `owns: [${team}-*]\ntopics: ${section('{}')}\nconsumerGroups: ${section('{}')}\nusers: ${section('{ passwordFile: team.txt }')}\nquotas: ${section('{ topics: 5 }')}`
    }
    for (const team of ['red', 'blue'])
      await operator.applied(fileOf(team, ['one', 'two']), '--prune')
    await send('red-two', 0)
    t.match(await operator.apply(fileOf('red', ['one']), '--prune'), {
      status: 1,
      out: /! deletes 1 message in b/
    })
    t.match(
      await operator.applied(fileOf('red', ['one']), '--prune --allowDataLoss'),
      '0 changed, 3 deleted'
    )
    t.notOk(
      topicAt(c, 'red-two') ?? c.leader().groups.find('red-two') ?? c.leader().auth.user('red-two')
    )
    t.match(
      await operator.applied(fileOf('blue', ['one', 'two']), '--prune'),
      /^(Note.*\n)*No changes/
    )
    t.match((await operator.apply('topics: {}', '--prune')).err, '--prune needs the names')
    const exported = await operator.output('export --only blue-*')
    t.match(exported, 'blue-two')
    t.notMatch(exported, 'red-')
  })

  t.test('ending the protection of a backlog, or pruning its group, needs the option', async t => {
    await operator.applied(
      'topics: { Owed: { queues: 1 } }\nconsumerGroups: { late: { protected: true } }'
    )
    await send('Owed', 0)
    await b.admin.offsets.set(
      b.leader().address,
      'late',
      { topic: 'Owed', brokerName: 'b', queueId: 0 },
      0
    )
    for (const setting of ['protected: false', 'releasedBacklogs: [Owed]'])
      t.match(
        (await operator.apply(`consumerGroups: { late: { ${setting} } }`)).err,
        'backlog of 1 message.'
      )
    t.match(
      (await operator.apply('owns: [late]\nconsumerGroups:', '--prune')).err,
      '1 unconsumed message'
    )
    const json = await operator.applied(
      'consumerGroups: { late: { retries: 2 } }',
      '--diff --format json'
    )
    t.match(JSON.parse(json)[0].fields, [{ setting: 'retries', before: 16, after: 2 }])
  })

  t.test('an empty topic with a delayed message is not pruned without the option', async t => {
    await operator.applied('topics: { Later: {} }')
    const producer = new Producer({ producerGroup: 'P', nameServers: b.nameServer })
    await producer.start()
    await producer.send({ topic: 'Later', body: 'x', delayMs: 3_600_000 })
    await producer.close()
    t.match(await operator.apply('owns: [Later]\ntopics: {}', '--prune'), {
      status: 1,
      out: /deletes delayed/
    })
  })

  t.test('a static topic grows and moves, and an ordered one keeps its route', async t => {
    await operator.applied('topics: { Static: { static: true, queues: 2, brokerGroups: [b] } }')
    const file = 'topics: { Static: { queues: 4, brokerGroups: all, retentionHours: 5 } }'
    await operator.applied(file)
    t.equal(await operator.applied(file), NOTHING)
    t.match(
      await operator.output('export --only Static'),
      'static: true\n    queues: 4\n    retentionHours: 5\ncons'
    )
    await operator.applied(
      'topics: { Listed: { ordered: true, queues: 2, overrides: { c: { queues: 3 } } } }'
    )
    t.match(await operator.output('updateOrderConf -t Listed -m get'), 'b:2;c:3')
    await operator.applied('topics: { Listed: { ordered: false } }')
    t.equal((await operator.run('updateOrderConf -t Listed -m get')).status, 1)
  })

  t.test(
    'the file of exportMetadata matches its cluster, and restores what was deleted',
    async t => {
      await operator.applied(
        'topics: { Typed: { queues: 3, type: FIFO } }\nconsumerGroups: { safe: { protected: true } }'
      )
      await operator.output('exportMetadata -c C -f DIR')
      t.match(await operator.output('apply -f DIR/metadata.json'), /^(Note.*\n)*No changes/)
      await operator.output('deleteTopic -c C -t Typed')
      await operator.output('deleteSubGroup -c C -g safe')
      await operator.output('updateTopicList -c C -f DIR/metadata.json')
      t.match(topicAt(c, 'Typed'), { writeQueueNums: 3, attributes: { 'message.type': 'FIFO' } })
      t.notOk(b.leader().groups.find('safe'))
      await operator.output('updateSubGroupList -c C -f DIR/metadata.json')
      t.match(b.leader().groups.find('safe'), {
        retryQueueNums: 1,
        attributes: { 'backlog.protected': 'true' }
      })
      operator.write('list.json', '[{"topicName":"Typed","attributes":{"+reserve.time":"7"}}]')
      t.match(await operator.output('updateTopicList -c C -f DIR/list.json --diff'), 'default -> 7')
      await operator.output('updateTopicList -c C -f DIR/list.json')
      t.match(topicAt(b, 'Typed'), { writeQueueNums: 3, attributes: { 'reserve.time': '7' } })
    }
  )

  t.test('nothing is changed or exported while a broker group is down', async t => {
    await c.kill(c.leader())
    t.equal((await operator.apply('topics: { Partial: {} }')).status, 1)
    t.notOk(topicAt(b, 'Partial'))
    t.match(await operator.run('export'), { status: 1, out: /^$/ })
  })
})

t.test('a cluster with accounts', async t => {
  const { nameServer, settled, leader } = await startCluster(t, 1, SECURED)
  await settled()
  const root = new Operator(nameServer, ['root', 'root-secret'])
  while ((await root.run('listUser -c C')).out === '')
    await new Promise(done => setTimeout(done, 20))
  root.write('lead.txt', 'lead-secret')
  await root.applied(`users:
  lead:
    passwordFile: lead.txt
    policies:
      - { resources: ['Topic:*', 'Group:*', 'Cluster:*'], actions: [Get, List] }
      - { resources: [Topic:shop-*, Group:shop-*], actions: [All] }
`)

  t.test('a missing permission is found before the first change', async t => {
    const lead = new Operator(nameServer, ['lead', 'lead-secret'])
    const { err } = await lead.apply(
      'topics: { shop-a: {}, other: {} }\nconsumerGroups: { shop-g: { protected: true } }'
    )
    t.match(err, 'topic other: lead lacks Create on Topic:other')
    t.match(err, 'only a super user may protect')
    t.notOk(leader().topics.find('shop-a'))
    t.match(await lead.applied('topics: { shop-a: {} }'), 'Applied: 1 created')
  })

  t.test('a team that may list nothing applies its own names, and no others', async t => {
    await root.output('createUser -c C -u team -p team-secret')
    await root.output(
      'createAcl -c C -s User:team -r Topic:team-*,Group:team-* -a Get,Create -d Allow'
    )
    const team = new Operator(nameServer, ['team', 'team-secret'])
    const file = 'topics: { team-a: { queues: 2 } }\nconsumerGroups: { team-g: { retries: 1 } }'
    t.equal((await team.apply(file.replace('team-g', 'other'))).status, 1)
    t.notOk(leader().topics.find('team-a'))
    t.match(await team.applied(file), 'Applied: 2 created')
    t.equal(await team.applied(file), NOTHING)
    await root.output('deleteUser -c C -u team')
  })

  t.test("a wildcard neither prunes the servers' accounts nor reverts their passwords", async t => {
    await root.output('export -f DIR/all.yml --passwords DIR/secrets')
    t.equal(statSync(`${root.directory}/secrets/lead.txt`).mode & 0o777, 0o600)
    t.notMatch(root.read('all.yml'), 'lead-secret')
    root.write('secrets/inner.txt', 'outdated')
    t.match(await root.output('apply -f DIR/all.yml'), /user inner differs.*\nNo changes/)
    t.match(await root.applied("owns: ['*']\nusers: {}", '--prune'), '0 changed, 1 deleted')
    t.equal(leader().auth.user('inner')?.password, 'secret')
  })

  t.test('an operator changes their own password together with other settings', async t => {
    t.match((await root.apply('users: { root: { super: false } }')).err, 'cannot disable or demote')
    const file = 'topics: { Last: {} }\nusers: { root: { password: next-secret } }'
    t.match(await root.run('apply -f -', file), { status: 0, err: /^$/ })
    t.equal(leader().auth.user('root')?.password, 'next-secret')
  })
})

t.test('a plan is carried out although its leader dies after the plan was made', async t => {
  const cluster = await startCluster(t, 3)
  const leader = await cluster.settled()
  const operator = new Operator(cluster.nameServer)
  let killed: Promise<void> | undefined
  operator.onOutput = text => {
    if (text.includes('Plan:')) killed = cluster.kill(leader)
  }
  const file = 'topics: { A: { retentionHours: 5 }, B: {} }\nconsumerGroups: { g: { retries: 1 } }'
  t.match(await operator.applied(file), 'Applied: 3 created')
  await killed
  t.equal(await operator.applied(file), NOTHING)
})
