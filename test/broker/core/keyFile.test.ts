// tier: fast
import { createHmac } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import t from 'tap'
import { readKeyFile } from '../../../src/broker/core/secrets/index.ts'
import { createRealPlatform } from '../../../src/platform/index.ts'
import { SAVED, UNREADABLE, withGbk } from '../../helpers/savedFiles.ts'

const KEY = 'a-key-of-more-than-thirty-two-characters'
const { disk } = createRealPlatform()
const file = `${t.testdir()}/secrets.key`

async function keysOf(bytes: Buffer): Promise<Buffer[]> {
  writeFileSync(file, bytes)
  return [...(await readKeyFile(disk, file)).keys.values()]
}

/** Returns the key that 0.6 took from a file of one line. */
function releasedKey(bytes: Buffer): Buffer {
  return createHmac('sha256', String(bytes).trim()).update('ledgermq secrets key').digest()
}

t.test('a key file gives the same first key however it is saved', async t => {
  const clean = releasedKey(Buffer.from(KEY))
  for (const [way, save] of Object.entries(SAVED))
    t.strictSame((await keysOf(save(`${KEY}\n`)))[0], clean, way)
  t.strictSame(await keysOf(withGbk(`# §\n ${KEY} \n`)), [clean])
  await t.rejects(keysOf(UNREADABLE['UTF-16LE without a mark'](`${KEY}\n`)), { message: /UTF-16/ })
})

t.test('a key that 0.6 took from bytes that are not UTF-8 still decrypts', async t => {
  for (const bytes of [
    withGbk(`§${KEY}`),
    SAVED['UTF-16LE with a mark'](KEY),
    SAVED['UTF-16BE with a mark'](`${KEY}\n`),
    // Random bytes can begin like a mark, and are then too few characters of UTF-16.
    Buffer.concat([Buffer.of(0xff, 0xfe), Buffer.from(KEY)])
  ])
    t.ok((await keysOf(bytes)).some(key => key.equals(releasedKey(bytes))))
})
