// tier: fast
import { createHmac } from 'node:crypto'
import t from 'tap'
import { decodeCommand, isSignedWith, request, signRequest } from '../../src/protocol/index.ts'
import { frameOf, recordedFrames } from './recorded.ts'

/** Keys of the sample file in RocketMQ's tools. */
const SECRET = '12345678'

t.test('signatures of RocketMQ’s own clients are recognized, and only with their key', async t => {
  const signed = recordedFrames()
    .filter(({ kind }) => kind === 'request')
    .map(({ file, bytes }) => ({ file, command: decodeCommand(frameOf(bytes)) }))
    .filter(({ command }) => command.extFields?.['Signature'] !== undefined)
  t.ok(signed.length > 50, `${signed.length} signed requests`)
  t.ok(signed.some(({ command }) => command.body !== null))
  for (const { file, command } of signed) {
    t.equal(isSignedWith(SECRET, command), true, file)
    t.equal(isSignedWith(`${SECRET}9`, command), false, file)
  }
})

t.test('a signature covers every field and the body, in the order of Java’s strings', async t => {
  const command = request(
    310,
    { b: 'T', a: 'G', Z: '1', ä: '2', '😀': '3', '\uffee': '4' },
    Buffer.from('x')
  )
  signRequest(command, { accessKey: 'somebody', secretKey: SECRET, securityToken: 'sts' })
  t.match(command.extFields, { AccessKey: 'somebody', SecurityToken: 'sts', b: 'T' })
  const again = { ...command }
  signRequest(again, { accessKey: 'somebody', secretKey: SECRET, securityToken: 'sts' })
  t.strictSame(again, command, 'signing it again, as for another try, changes nothing')
  const signature = createHmac('sha1', SECRET).update('somebodysts1GT234x').digest('base64')
  t.equal(command.extFields?.['Signature'], signature)
  const fields = command.extFields!
  for (const changed of [
    { ...command, body: Buffer.from('y') },
    { ...command, body: null },
    { ...command, extFields: { ...fields, b: 'U' } },
    { ...command, extFields: { ...fields, more: 'field' } },
    { ...command, extFields: { ...fields, Signature: '' } },
    { ...command, extFields: { ...fields, Signature: fields['Signature']!.slice(0, 8) } }
  ])
    t.equal(isSignedWith(SECRET, changed), false)
})

t.test('whether the mark of a query by unique key is signed is up to the client', async t => {
  const credentials = { accessKey: 'somebody', secretKey: SECRET }
  const query = request(12, { topic: 'T', key: 'K' }, null)
  signRequest(query, credentials)
  query.extFields = { ...query.extFields, _UNIQUE_KEY_QUERY: 'true' }
  t.equal(isSignedWith(SECRET, query), true, 'added behind the signature')
  signRequest(query, credentials)
  t.equal(isSignedWith(SECRET, query), true, 'signed with the rest')
})
