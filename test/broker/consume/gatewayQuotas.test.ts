// tier: fast
import t from 'tap'
import type { AdminContext } from '../../../src/broker/admin/context.ts'
import {
  GatewayQuotas,
  isFullOfSessions,
  topRetainedUsage,
  topSessionUsage
} from '../../../src/broker/consume/gateways/quotas.ts'
import { FairLimits } from '../../../src/broker/core/limits/index.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import { retainedSpace } from '../../../src/protocol/index.ts'
import { platform, startBroker } from '../helpers.ts'
import { setValue } from '../values.ts'

const picture = 'x'.repeat(4 * 1024 * 1024)

t.test(
  'retained messages of a topic, of other topics, and sessions have separate quotas',
  async t => {
    const { tables } = (await startBroker(t, {})).store
    const set = setValue.bind(null, tables)
    const limits = new FairLimits(platform.clock, silentLogger)
    const capacities = new GatewayQuotas({ limits, store: { tables } } as unknown as AdminContext)
    const space = retainedSpace('cameras')
    let count = 0
    while (capacities.admits({ space, key: `cameras/${count}`, value: picture }))
      set(space, `cameras/${count++}`, picture)
    t.equal(count, 64)
    t.equal(
      topRetainedUsage(tables),
      'topic cameras: 64 take 256 MB, the largest is cameras/0 with 4096 KB'
    )
    t.equal(capacities.admits({ space, key: 'cameras/0', value: picture }), true, 'a newer picture')
    t.equal(
      capacities.admits({ space: retainedSpace('boiler'), key: 'boiler', value: picture }),
      true
    )
    t.equal(isFullOfSessions(tables), false)

    for (let i = 0; i < count; i++) {
      set(space, `cameras/${i}`, null)
      set('gateway:sessions', `panel-${i}`, picture)
    }
    t.equal(topRetainedUsage(tables), null)
    t.match(topSessionUsage(tables), /^sessions: 64 take 256 MB, the largest is panel-0 /)
    t.equal(capacities.admits({ space, key: 'cameras/0', value: picture }), true)
  }
)
