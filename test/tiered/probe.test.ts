// tier: thorough (starts many processes)
/** The probe of a store, and the ways to reach one: credentials, regions, proxies, authorities. */
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import t from 'tap'
import { findings } from '../../src/broker/admin/conditions/index.ts'
import { makeCertificate } from '../../src/platform/tls/certificate.ts'
import { S3Bucket } from '../../src/tiered/index.ts'
import { exampleOf } from '../admin/examples.ts'
import { eventually, newDirectory, platform, serving, startBroker } from '../broker/helpers.ts'
import { thorough } from '../helpers/needs.ts'
import { KEYS, tieredKeys } from '../helpers/objectStores.ts'
import { mqadmin } from '../launch/programs.ts'
import { FakeAws } from './fakeAws.ts'

const STATIC_KEYS = { AWS_ACCESS_KEY_ID: 'static', AWS_SECRET_ACCESS_KEY: 'secret' }
const EXPIRED = '<Error><Code>ExpiredToken</Code></Error>'

/** The SDK reads the variables of its process, so this starts one. */
function checkBucket(
  env: Record<string, string>,
  position = 's3://history/mq'
): Promise<{ isFit: boolean; out: string; err: string }> {
  const all = {
    PATH: process.env['PATH'],
    HOME: '/nowhere',
    AWS_EC2_METADATA_DISABLED: 'true',
    ...env
  }
  return new Promise(resolve => {
    execFile(
      'bin/mqadmin',
      exampleOf('checkBucket', { d: position }),
      { env: all },
      (error, out, err) => resolve({ isFit: error === null, out, err })
    )
  })
}

async function fileWith(text: string): Promise<string> {
  const directory = newDirectory()
  await platform.disk.makeDirectory(directory)
  writeFileSync(join(directory, 'file'), text)
  return join(directory, 'file')
}

const UNFIT: Record<string, { says: RegExp; page?: string; encryption?: string }> = {
  'a web server that says yes': { says: /never written/, page: '<html>Back soon</html>' },
  'a store that ignores encryption': { says: /not confirmed the encryption/, encryption: 'AES256' }
}

for (const [title, { says, page, encryption = '' }] of Object.entries(UNFIT))
  t.test(`${title} is unfit, and gets no message`, async t => {
    const aws = await FakeAws.start(t)
    const written: string[] = []
    aws.intercept = ({ method, url }, response) => {
      if (method === 'PUT' && !url!.includes('/probes/')) written.push(url!)
      if (page !== undefined) response.end(page)
      return page !== undefined
    }
    const settings = { ...tieredKeys(aws.url), objectStoreEncryption: encryption }
    const broker = await startBroker(t, settings)
    await serving(broker)
    await eventually(async () => says.test(broker.store.tiered.status!.uploadProblem ?? ''))
    await eventually(async () =>
      (await findings(broker)).some(
        ({ condition, details }) => condition.name === 'objectStoreUnsuitable' && says.test(details)
      )
    )
    t.strictSame(written, [])
    const lines = Object.entries(settings).map(pair => pair.join('='))
    t.match(await mqadmin('checkBucket', '-c', await fileWith(lines.join('\n'))), {
      status: 1,
      text: says
    })
  })

t.test('a listing goes on after a page that calls itself complete', async t => {
  const aws = await FakeAws.start(t)
  const all = ['a', 'b', 'c', 'd', 'e']
  for (const name of all) aws.objects.set(`/history/f/${name}`, Buffer.alloc(1))
  const options = { clock: platform.clock, location: 's3://history', endpoint: aws.url }
  const bucket = new S3Bucket({ ...options, keys: () => KEYS, variables: () => undefined })
  t.teardown(() => bucket.close())
  t.strictSame(await bucket.list('f'), all)
  aws.intercept = (_request, response) => Boolean(response.end('<html>Back soon</html>'))
  await t.rejects(bucket.list('f'), /is not a list/)
})

const SOURCES: Record<string, (aws: FakeAws) => Promise<Record<string, string>>> = {
  "a pod's role": async ({ url }) => ({
    AWS_ROLE_ARN: 'arn:aws:iam::1:role/mq',
    AWS_WEB_IDENTITY_TOKEN_FILE: await fileWith('of-the-pod'),
    AWS_ENDPOINT_URL_STS: url,
    AWS_REGION: 'eu-north-1'
  }),
  "an instance's role": async ({ url }) => ({
    AWS_EC2_METADATA_DISABLED: '',
    AWS_EC2_METADATA_SERVICE_ENDPOINT: url
  }),
  "a container's role": async ({ url }) => ({
    AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/role`,
    AWS_REGION: 'eu-north-1'
  }),
  'a profile': async aws => {
    const profile = (number: number): string =>
      `[mq]\nregion=eu-north-1\naws_access_key_id=id${number}\naws_secret_access_key=s\naws_session_token=token${number}\n`
    const file = await fileWith(profile(1))
    const { intercept } = aws
    aws.intercept = (request, response) => {
      writeFileSync(file, profile(2))
      return intercept(request, response)
    }
    return { AWS_PROFILE: 'mq', AWS_SHARED_CREDENTIALS_FILE: file }
  }
}

for (const [at, [title, variablesOf]] of Object.entries(SOURCES).entries())
  t.test(
    `${title} signs requests, and its token is renewed`,
    at === 0 ? {} : thorough(),
    async t => {
      const aws = await FakeAws.start(t)
      aws.intercept = ({ headers }, response) =>
        aws.signed.length > 2 &&
        headers['x-amz-security-token'] === 'token1' &&
        Boolean(response.writeHead(400).end(EXPIRED))
      const ran = await checkBucket({ AWS_ENDPOINT_URL_S3: aws.url, ...(await variablesOf(aws)) })
      t.match(ran, { isFit: true, out: /^(OK .*\n)+.* is suitable/ })
      t.equal(ran.err, '', 'no warning about the version of Node.js')
      t.strictSame([...new Set(aws.signed)], ['id1 eu-north-1 token1', 'id2 eu-north-1 token2'])
      t.equal(aws.objects.size, 0)
    }
  )

t.test('without credentials, the error lists their possible sources', thorough(), async t => {
  const { url } = await FakeAws.start(t)
  t.match(await checkBucket({ AWS_ENDPOINT_URL: url }), {
    isFit: false,
    out: /set AWS_ACCESS_KEY_ID/
  })
})

t.test(
  'AWS is reached through a proxy, with a private authority, in any region',
  thorough(),
  async t => {
    const aws = await FakeAws.start(t)
    const authority = await makeCertificate({ name: 'ca', isAuthority: true })
    const hosts = [
      's3.cn-north-1.amazonaws.com.cn',
      's3.cn-northwest-1.amazonaws.com.cn',
      'history.oss.test'
    ]
    for (const name of hosts)
      aws.certificates.set(
        name,
        await makeCertificate({ name, issuer: { name: 'ca', key: authority.key } })
      )
    const env = { ...STATIC_KEYS, HTTPS_PROXY: aws.url, AWS_REGION: 'cn-north-1' }
    const trusting = { ...env, AWS_CA_BUNDLE: await fileWith(authority.cert) }
    aws.region = 'cn-northwest-1'
    t.match(await checkBucket(env, 's3://with.dots'), { isFit: false, out: /certificate/ })
    t.match(await checkBucket(trusting, 's3://with.dots'), { isFit: true })
    t.equal(
      aws.signed.filter(text => text.includes('cn-north-1')).length,
      1,
      'it is redirected once'
    )
    aws.region = null
    t.match(await checkBucket({ ...trusting, AWS_ENDPOINT_URL: 'https://{bucket}.oss.test' }), {
      isFit: true,
      out: /^(OK .*\n)+.* is suitable/
    })
    t.strictSame(
      [...new Set(aws.tunnels)],
      hosts.map(host => `${host}:443`)
    )
    const plain = { ...STATIC_KEYS, HTTP_PROXY: aws.url, AWS_ENDPOINT_URL: 'http://store.test' }
    t.match(await checkBucket(plain), { isFit: true })
  }
)
