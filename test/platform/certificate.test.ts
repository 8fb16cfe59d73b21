// tier: default; needs: disk
import { X509Certificate } from 'node:crypto'
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { createRealPlatform, expiryOf, writeMemberCertificates } from '../../src/platform/index.ts'
import { useQuickKeys } from '../helpers/quickKeys.ts'

const { disk } = createRealPlatform()
const DAY_MS = 86_400_000

t.test(
  "members' certificates are signed by an authority that stays until a new one is wanted",
  async t => {
    useQuickKeys(t)
    const directory = join(t.testdir(), 'tls')
    const read = async (name: string): Promise<string> =>
      (await disk.readFile(join(directory, name))).toString()
    const first = await writeMemberCertificates(disk, directory, ['n0', 'n1'], false)
    t.equal(first.isNewAuthority, true)
    const authority = new X509Certificate(await read('ca.pem'))
    t.ok(authority.ca)
    const member = new X509Certificate(await read('n0.pem'))
    t.equal(member.subject, 'CN=n0')
    t.ok(member.checkIssued(authority) && member.verify(authority.publicKey))
    t.notOk(member.ca, 'it signs nobody')
    t.ok(Math.abs((await expiryOf(disk, join(directory, 'n0.pem'))) - first.expiresMs) < DAY_MS)
    for (const name of ['ca.key', 'n0.key'])
      t.equal((await stat(join(directory, name))).mode & 0o777, 0o600, `${name} is secret`)

    const again = await writeMemberCertificates(disk, directory, ['n0'], false)
    t.equal(again.isNewAuthority, false)
    t.not(new X509Certificate(await read('n0.pem')).serialNumber, member.serialNumber)

    for (let round = 0; round < 2; round++)
      t.equal((await writeMemberCertificates(disk, directory, ['n0'], true)).isNewAuthority, true)
    const trusted = (await read('ca.pem')).match(/BEGIN/g)
    t.equal(trusted?.length, 1, 'the one before is revoked')
    t.equal((await read('ca-both.pem')).match(/BEGIN/g)?.length, 2, 'after the transition')
    const newest = new X509Certificate(await read('ca.pem'))
    t.ok(new X509Certificate(await read('n0.pem')).verify(newest.publicKey))

    await disk.remove(join(directory, 'ca.key'))
    await t.rejects(writeMemberCertificates(disk, directory, ['n0'], false), /ca\.key is missing/)
    await writeMemberCertificates(disk, directory, ['n0'], true)
    t.ok((await read('ca-both.pem')).includes(newest.toString()), 'also if its key was deleted')

    await disk.remove(join(directory, 'ca.pem'))
    await t.rejects(writeMemberCertificates(disk, directory, ['n0'], false), /ca\.pem is missing/)
  }
)
