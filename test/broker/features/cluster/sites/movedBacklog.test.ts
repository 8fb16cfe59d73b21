// tier: thorough (restarts brokers in real time)
/** A backlog that retention has moved out of the log reaches a second site. */
import t from 'tap'
import { RequestCode } from '../../../../../src/protocol/index.ts'
import { caughtUp } from '../../../cluster/masterAndSlave.ts'
import { SLAVE, TwoSites } from '../../../cluster/twoSites.ts'
import { eventually, platform, serving, until } from '../../../helpers.ts'

const SEGMENT_BYTES = 65_536

for (const isWiped of [false, true])
  t.test(`a slave that ${isWiped ? 'copies' : 'moves'} it serves it after a takeover`, async t => {
    const sites = await TwoSites.start(t, 1, () => ({
      mappedFileSizeCommitLog: String(SEGMENT_BYTES)
    }))
    const master = sites.of('n0')
    await serving(master)
    await caughtUp(sites.of(SLAVE), master)
    const client = sites.client('n0')
    const payments = Array.from({ length: 5 }, (_, n) => `payment ${n}`)
    await client.send('T', payments[0]!)
    const offset = { consumerGroup: 'billing', topic: 'T', queueId: 0, commitOffset: 0 }
    await master.groups.ensure('billing')
    await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, offset)
    for (const payment of [...payments.slice(1), null]) {
      if (payment !== null) await client.send('T', payment)
      for (let n = 0; n < 3; n++) await client.send('Clicks', 'x'.repeat(SEGMENT_BYTES / 2))
    }
    const last = (await master.store.lookups.unit('T', 0, payments.length - 1))!.physicalOffset
    const hasMoved = (id: string): boolean => sites.of(id).store.raft.log.startPosition > last
    master.store.configure({ fileReservedMs: 1 })
    await eventually(async () => {
      await master.store.cleanExpired()
      return hasMoved('n0') && hasMoved(SLAVE)
    })
    if (isWiped) {
      await sites.stop(SLAVE)
      await platform.disk.remove(sites.settings.get(SLAVE)!['storePathRootDir']!)
      await sites.open(SLAVE)
    }
    await caughtUp(sites.of(SLAVE), master)
    await until(() => !sites.of(SLAVE).store.isIndexing)
    t.match(await sites.mqadmin('siteTakeOver', '-c', 'C', '-i', SLAVE), { status: 0 })
    await until(() => sites.of(SLAVE).admission.acceptsWrites())
    t.strictSame(await sites.bodies(SLAVE), payments)
    t.ok(sites.of(SLAVE).store.moved.keptBytes > 0)
  })
