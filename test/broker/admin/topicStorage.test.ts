// tier: default
/** What `mqadmin` and the metrics show of each topic's storage. */
import t from 'tap'
import { withGroups } from '../features/scaling/metadataExchange/simulatedGroups.ts'
import { fixtureOf, SMALL } from './retentionFixture.ts'

t.test(
  'a topic shows its bytes, owed bytes, oldest message and retention, also once it is moved',
  withGroups(SMALL, async (t, c) => {
    const { broker, store, send, commit, expire } = await fixtureOf(c)
    const metric = async (name: string, topic?: string): Promise<number> => {
      const { values } = (await broker.metrics()).find(family => family.name === name)!
      return values.find(({ labels }) => labels['topic'] === topic)!.value
    }
    for (let n = 0; n < 4; n++) await send('T', 'x'.repeat(10_000))
    await commit('G', 'T', 1)
    await c.run('setRetention -t Filler -r 6')
    const list = await c.run('topicList -s')
    t.match(list, /\nT +a +39\.\d KiB +29\.\d KiB +\d{4}-\S+ \S+ +72 h\n/)
    t.match(list, /\nFiller +a +0(\.0)? B +0(\.0)? B +- +6 h\n/)

    const { size } = (await store.lookups.unit('T', 0, 0))!
    await expire()
    await c.pause(2_000)
    t.equal(await metric('ledgermq_topic_bytes', 'T'), 3 * size)
    t.equal(await metric('ledgermq_topic_owed_bytes', 'T'), 3 * size)
    t.ok((await metric('ledgermq_topic_oldest_message_age_seconds', 'T')) >= 4)
    t.equal(await metric('ledgermq_topic_retention_seconds', 'T'), 72 * 3_600)
    t.ok((await metric('ledgermq_moved_bytes')) >= 3 * size)
    t.ok((await metric('ledgermq_moved_written_bytes_total')) >= 3 * size)
  })
)
