/** Stores of the running original, imported. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import { importStore, planImport } from '../../src/migration/index.ts'
import { createRealPlatform, silentLogger } from '../../src/platform/index.ts'
import { openStore, type WritableStore } from '../../src/store/index.ts'
import type { RecordedLog } from '../broker/recordedLog.ts'
import { unpack } from '../store/archive.ts'
import { bodies, compareText, pull, raftOptions } from '../store/helpers.ts'

export const VECTORS = 'test/vectors/store'
export const platform = createRealPlatform()
export const SEGMENT_BYTES = 64 * 1024

/** The store that RocketMQ left in `root`, as a store of ours that runs. */
export async function imported(t: Test, root: string, logDirectory?: string) {
  const source = { platform, root, logDirectory, progress: () => {} }
  const plan = await planImport(source)
  const directory = join(t.testdirName, 'new')
  const group = { selfId: 'n0', raftAddress: '127.0.0.1:0', segmentBytes: SEGMENT_BYTES }
  const verification = await importStore({
    ...source,
    ...group,
    plan,
    directory,
    logger: silentLogger
  })
  return { plan, directory, verification, store: await open(t, directory) }
}

export async function open(t: Test, directory: string, bootId = 'a boot'): Promise<WritableStore> {
  const host = { ...platform.host, bootId: async () => bootId }
  const store = await openStore({
    platform: { ...platform, host },
    logger: silentLogger,
    directory,
    raft: { ...raftOptions(0), segmentBytes: SEGMENT_BYTES },
    diskMaxUsedPercent: 100,
    diskForcePercent: 100,
    diskFullPercent: 100,
    fileReservedMs: Number.MAX_SAFE_INTEGER
  })
  const ready = new Promise<void>(resolve =>
    store.onRole(status => {
      if (status.ready) resolve()
    })
  )
  await store.start()
  await ready
  t.teardown(() => store.stop())
  return store
}

export function recorded(t: Test, archive: string): string {
  const directory = t.testdir()
  unpack(join(VECTORS, archive), directory)
  return join(directory, 'store')
}

/** Like `recorded`, with the archive's log after records were added to it. */
export function recordedWith(t: Test, archive: string, log: RecordedLog): string {
  const root = recorded(t, archive)
  for (let at = 0; at < log.end; at += SEGMENT_BYTES)
    writeFileSync(
      join(root, 'commitlog', String(at).padStart(20, '0')),
      log.bytes.subarray(at, at + SEGMENT_BYTES)
    )
  return root
}

export async function allBodies(store: WritableStore, topic: string): Promise<string[]> {
  const found: string[] = []
  for (const queueId of store.queues.queueIds(topic)) {
    let offset = store.queues.minOffset(topic, queueId)
    while (offset < store.queues.maxOffset(topic, queueId)) {
      const some = bodies(await pull(store, { topic, queueId, offset }))
      found.push(...some)
      offset += some.length
    }
  }
  return found.sort(compareText)
}

/** Recorded stores of brokers with enableLmq and enableMultiDispatch. */
export const lightMasters = ['light-4.9.7.tgz', 'light-5.5.0.tgz'] as const

/** Checks what a store has from one of them. */
export async function checkLightMaster(
  t: Test,
  store: WritableStore,
  archive: (typeof lightMasters)[number]
): Promise<void> {
  const { tables } = store
  const light = async (topic: string) => bodies(await pull(store, { topic, maxMessages: 32 }))
  // A consumer had sent "light 0" back, of which 4.9.7 puts two copies into the light message
  // queues.
  const isOld = archive === 'light-4.9.7.tgz'
  const a = isOld ? [0, 1, 2, 2, 2, 3, 4, 5] : [0, 1, 2, 3, 4, 5]
  const b = isOld ? [0, 3, 3, 3, 5] : [0, 3, 5]
  t.strictSame(
    await light('%LMQ%a'),
    a.map(i => `light ${i}`)
  )
  t.strictSame(
    await light('%LMQ%b'),
    b.map(i => `light ${i}`)
  )
  const offsets = [
    ['readers', 'Plain', 0, 3],
    ['readers', 'Plain', 1, 4],
    ['%LMQ%device', '%LMQ%a', 0, 2],
    ['readers', '%LMQ%b', 0, 1]
  ] as const
  for (const [group, topic, queueId, offset] of offsets)
    t.equal(tables.consumerOffset(group, topic, queueId), offset, `${group} in ${topic}/${queueId}`)
  if (isOld) return
  t.equal(
    tables.values('messageRequestMode').get('Popped@readers'),
    '{"mode":"POP","popShareQueueNum":3}'
  )
  t.equal(tables.topics.get('Static')?.mapping?.totalQueues, 3)
}
