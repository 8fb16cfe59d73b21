// tier: default
import t from 'tap'
import { BACKUP_NAMESPACES, memberKeyOf, openBackupSecrets } from '../../src/broker/index.ts'
import { planBackupRestore, readBackupValues } from '../../src/store/index.ts'
import { inFolder } from '../../src/tiered/bucket.ts'
import { createTieredStoreOpener } from '../../src/tiered/index.ts'
import { eventually, platform, serving, startBroker } from '../broker/helpers.ts'
import { MemoryBucket, SMALL_TIERED_STORE, toBucket } from './memoryBucket.ts'

t.test('a bucket has no password in clear, and its restore points open with the key', async t => {
  const bucket = new MemoryBucket()
  const openTieredStore = createTieredStoreOpener({
    group: 'g',
    description: '',
    pointIntervalMs: () => 200,
    cacheBytes: 0,
    openBucket: () => bucket.open()
  })
  const initAuthenticationUser = '{"username":"admin","password":"hush: that of admin"}'
  const settings = { ...SMALL_TIERED_STORE, initAuthenticationUser }
  const broker = await startBroker(t, settings, { openTieredStore })
  await serving(broker)
  const shop = { username: 'shop', password: 'hush: that of shop', userType: 'Normal' }
  await broker.auth.putUser('shop', () => ({ ...shop, userStatus: 'enable' }))
  await toBucket(broker)
  const target = inFolder(bucket.open(), broker.store.tables.tiered.head!.folder)
  await eventually(async () => {
    const plan = await planBackupRestore(target, null).catch(() => null)
    if (plan === null) return false
    const values = await readBackupValues(target, plan, BACKUP_NAMESPACES)
    const { texts } = await openBackupSecrets(values, broker.config, platform, [])
    return texts.get('authUsers/shop')?.includes(shop.password) === true
  })
  const having = (text: string): string[] =>
    [...bucket.objects].flatMap(([name, bytes]) => (bytes.includes(text) ? name : []))
  t.match(having('"authUsers"').join(), /sorted\/log/, 'the entries are in the bucket')
  t.strictSame([...having('hush'), ...having(memberKeyOf(broker.secrets))], [])
})
