// tier: default
import t from 'tap'
import { filterSeek } from '../../src/broker/features/consuming/gateways/filterSeek.ts'
import { LevelTree } from '../../src/client/message/levelTree.ts'
import {
  GATEWAY_TOPIC,
  isSupported,
  isTopicFilter,
  isTopicName,
  mqttTopicOf,
  rocketTopicOf,
  splitShare,
  tagOf
} from '../../src/mqtt/names.ts'
import { IdRanges, readIds } from '../../src/mqtt/packets/packetIds.ts'
import { matches } from '../../src/protocol/bodies/extensions/mqttTopics.ts'

t.test('filters match topics as MQTT 4.7 specifies', async t => {
  const cases: [filter: string, topic: string, isMatch: boolean][] = [
    ['a/b', 'a/b', true],
    ['a/b', 'a/b/c', false],
    ['a/+', 'a/b', true],
    ['a/+', 'a', false],
    ['a/+', 'a/', true],
    ['a/#', 'a', true],
    ['a/#', 'a/b/c', true],
    ['a/+/#', 'a', false],
    ['+/+', '/b', true],
    ['+', '/b', false],
    ['/+', '/b', true],
    ['#', 'a/b', true],
    ['#', '$SYS/x', false],
    ['+/x', '$SYS/x', false],
    ['$SYS/#', '$SYS/x', true],
    ['a/#', 'a/$b', true]
  ]
  for (const [filter, topic, isMatch] of cases) {
    t.equal(matches(filter, topic), isMatch, `${filter} and ${topic}`)
    // Gateways exclude `$SYS` themselves.
    t.equal(
      filterSeek(filter)(topic) === topic,
      isMatch || topic[0] === '$',
      `${filter} finds ${topic}`
    )
    const found: string[] = []
    const filters = new LevelTree<string>()
    filters.set(filter, filter)
    filters.matchTopic(topic, each => found.push(each))
    t.equal(found.length, isMatch ? 1 : 0, `${topic} finds ${filter}`)
  }
})

t.test('a tree forgets what is deleted, and nothing else', async t => {
  const tree = new LevelTree<number>()
  tree.set('a/b', 1)
  tree.set('a/b/c', 2)
  tree.delete('a/b')
  tree.delete('a/x/y')
  t.equal(tree.get('a/b'), undefined)
  t.equal(tree.get('a/b/c'), 2)
})

t.test('the first level is the RocketMQ topic, and the rest its tag', async t => {
  t.equal(rocketTopicOf('Plant/line/1'), 'Plant')
  t.equal(tagOf('Plant/line/1', 'Plant'), 'line/1')
  t.equal(tagOf('Plant', 'Plant'), '')
  for (const topic of ['/a', 'a b/c', 'TBW102/x', '%RETRY%g/x', 'x|y', '$SYS', 'ü/1'])
    t.equal(rocketTopicOf(topic), GATEWAY_TOPIC, topic)
})

t.test('messages of RocketMQ producers have a topic too', async t => {
  const of = (properties: Record<string, string>) =>
    mqttTopicOf('Plant', new Map(Object.entries(properties)))
  t.equal(of({}), 'Plant')
  t.equal(of({ TAGS: 'line/1' }), 'Plant/line/1')
  t.equal(of({ TAGS: 'a+b' }), 'Plant', 'no topic of MQTT')
  t.equal(of({ TAGS: 'x', originMqttTopic: 'Plant/line/2' }), 'Plant/line/2')
  t.equal(of({ TAGS: 'x', originMqttTopic: 'Plant/#' }), 'Plant/x')
  t.equal(of({ TAGS: 'x', originMqttTopic: 'Other/line/2' }), 'Plant/x')
  // As apache/rocketmq-mqtt's example sends to /r/wc and its wildcard.
  const queues = '%LMQ%Plant%r%+,%LMQ%Plant%r%wc%'
  t.equal(of({ TAGS: 'MQ2MQTT', INNER_MULTI_DISPATCH: queues }), 'Plant/r/wc')
})

t.test('names and filters are checked', async t => {
  for (const name of ['', 'a/+', 'a#']) t.notOk(isTopicName(name), name)
  for (const filter of ['', 'a/#/b', 'a+', 'a/b#', '$share/g', '$share/g/a#'])
    t.notOk(isTopicFilter(filter), filter)
  for (const filter of ['#', '+', '/', 'a/+/b/#', '$share/g/a/#'])
    t.ok(isTopicFilter(filter), filter)
  for (const text of ['a\u0001b', 'a\ufffd', '$gateways', 'a'.repeat(5_000), '/'.repeat(200)])
    t.notOk(isSupported(text), JSON.stringify(text.slice(0, 20)))
  t.strictSame(splitShare('$share/g/a/#'), { share: 'g', filter: 'a/#' })
  t.strictSame(splitShare('a/#'), { share: null, filter: 'a/#' })
  for (const filter of ['$share/g', '$share//a', '$share/g/', '$share/+/a'])
    t.equal(splitShare(filter), null, filter)
})

t.test('packet identifiers are stored as ranges', async t => {
  const ranges = new IdRanges()
  for (const id of [65_534, 65_535, 1, 3, 9, 2, 8]) ranges.add(id)
  t.equal(ranges.text, '1-3,8-9,65534-65535')
  for (const id of [2, 8, 65_535, 65_534]) ranges.delete(id)
  t.equal(ranges.text, '1,3,9')
  t.strictSame([...readIds('65534-65535,1-2,9')], [65_534, 65_535, 1, 2, 9])
})
