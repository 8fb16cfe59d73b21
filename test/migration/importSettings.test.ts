// tier: fast
/** Settings that a RocketMQ broker keeps in files, as `importStore` takes them over. */
import { readFileSync, renameSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { planImport } from '../../src/migration/index.ts'
import { checkLightMaster, imported, lightMasters, platform, recorded } from './imports.ts'

const progress = (): void => {}

t.test('files that a killed broker was writing', async t => {
  const root = recorded(t, 'master-4.9.7.tgz')
  const source = { platform, root, progress }
  const config = (name: string): string => join(root, 'config', name)
  const { settings } = await planImport(source)
  for (const name of ['topics.json', 'subscriptionGroup.json', 'consumerOffset.json'])
    renameSync(config(name), config(`${name}.bak`))
  t.strictSame((await planImport(source)).settings, settings, 'missing')
  writeFileSync(config('topics.json'), '')
  const text = readFileSync(config('consumerOffset.json.bak'))
  writeFileSync(config('consumerOffset.json'), text.subarray(0, 100))
  writeFileSync(config('subscriptionGroup.json'), Buffer.alloc(4_096))
  t.strictSame((await planImport(source)).settings, settings, 'empty, cut off, zeros')
  truncateSync(config('consumerOffset.json.bak'))
  await t.rejects(planImport(source), {
    name: 'SourceError',
    message: /consumerOffset\.json is damaged, and .+\.bak is not usable either/
  })
  for (const name of ['consumerOffset.json', 'consumerOffset.json.bak']) rmSync(config(name))
  t.strictSame((await planImport(source)).settings.offsets, [])
})

t.test('topics that keep the last value of each key', async t => {
  const root = recorded(t, 'master-4.9.7.tgz')
  const topics = join(root, 'config', 'topics.json')
  const settings = JSON.parse(readFileSync(topics, 'utf8'))
  settings.topicConfigTable.Fill1.attributes = { 'cleanup.policy': 'COMPACTION' }
  writeFileSync(topics, JSON.stringify(settings))
  await t.rejects(planImport({ platform, root, progress }), {
    name: 'SourceError',
    message: /^Fill1 is a topic with cleanup\.policy=COMPACTION/
  })
})

for (const archive of lightMasters)
  t.test(`light queues, POP mode and static topics: ${archive}`, async t => {
    const { store } = await imported(t, recorded(t, archive))
    await checkLightMaster(t, store, archive)
  })
