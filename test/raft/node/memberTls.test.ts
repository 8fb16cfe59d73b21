// tier: thorough (waits for elections in real time)
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import {
  createRealPlatform,
  memberTlsSettings,
  type TlsSettings,
  writeMemberCertificates
} from '../../../src/platform/index.ts'
import type { RaftOptions } from '../../../src/raft/index.ts'
import { eventually } from '../../broker/helpers.ts'
import { useQuickKeys } from '../../helpers/quickKeys.ts'
import { Cluster, type TestNode, until } from './cluster.ts'

const { disk } = createRealPlatform()
const IDS = ['n0', 'n1', 'n2']

/** Certificates of a new authority in a directory of their own. */
async function certificates(t: Test, name: string): Promise<string> {
  const directory = join(t.testdirName, name)
  t.equal((await writeMemberCertificates(disk, directory, IDS, false)).isNewAuthority, true)
  return directory
}

/** Every node has files of its own, which the test may exchange. */
function settings(directory: string, id: string, isRequired = true): TlsSettings {
  const file = (name: string): string => join(directory, name)
  const [keyPath, certPath, caPath] = [file(`${id}.key`), file(`${id}.pem`), file('ca.pem')]
  return memberTlsSettings({ keyPath, certPath, caPath, isRequired })
}

const only = (tls?: TlsSettings): Partial<RaftOptions> => (tls === undefined ? {} : { tls })

t.test('a running group gets TLS, one member after the other, and then rejects others', async t => {
  useQuickKeys(t)
  const cluster = await Cluster.of(t, 3)
  const ours = await certificates(t, 'ours')
  const theirs = await certificates(t, 'theirs')
  await cluster.start()
  await cluster.leader()
  const texts: string[] = []
  for (const isRequired of [false, true])
    for (const node of cluster.nodes) {
      await node.kill()
      await node.start(only(settings(ours, node.id, isRequired)))
      const leader = await cluster.leader()
      texts.push(`${node.id} ${isRequired}`)
      leader.propose(texts.at(-1)!)
      await cluster.agreeOn(texts)
    }
  const [odd, ...others] = cluster.nodes as [TestNode, TestNode, TestNode]
  for (const wrong of [undefined, settings(theirs, 'n0')]) {
    await odd.kill()
    for (const node of others) node.lines.length = 0
    const leader = await cluster.leader()
    leader.propose(`without ${wrong === undefined ? 'TLS' : 'our authority'}`)
    await odd.start(only(wrong))
    if (wrong === undefined)
      await until(() => others.some(node => node.logged('Rejected a connection')), 'a word')
    await new Promise(resolve => setTimeout(resolve, 500))
    t.notOk(
      odd.texts.some(text => text.startsWith('without')),
      'nothing reaches it'
    )
  }
  await odd.kill()
  await odd.start(only(settings(ours, 'n0')))
  await until(() => odd.texts.includes('without our authority'), 'the log')
})

t.test('certificates and their authority are replaced, which disconnects the old ones', async t => {
  useQuickKeys(t)
  const cluster = await Cluster.of(t, 3)
  const directory = await certificates(t, 'one')
  const leaked = `${directory}-leaked`
  cpSync(directory, leaked, { recursive: true })
  const [odd, ...others] = cluster.nodes as [TestNode, TestNode, TestNode]
  await Promise.all(
    cluster.nodes.map(node =>
      node.start(only(settings(node === odd ? leaked : directory, node.id)))
    )
  )
  ;(await cluster.leader()).propose('before')
  await cluster.agreeOn(['before'])
  const renewed = await writeMemberCertificates(disk, directory, IDS, true)
  t.equal(renewed.isNewAuthority, true)
  cpSync(`${directory}/ca-both.pem`, `${leaked}/ca.pem`)
  await until(() => others.every(node => node.logged('No TLS connection to n0')), 'the rejection')
  await odd.kill()
  await odd.start(only(settings(directory, odd.id)))
  // The reconnections may end a term, and with it a proposal.
  await eventually(async () => {
    ;(await cluster.leader()).propose('after')
    return cluster.nodes.every(node => node.texts.includes('after'))
  })
})
