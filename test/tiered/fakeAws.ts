/** One HTTP server that plays S3, STS, the metadata services of EC2 and ECS, and a proxy. */
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { TLSSocket } from 'node:tls'
import type { Test } from 'tap'
import type { KeyAndCertificate } from '../../src/platform/tls/certificate.ts'

const HOUR_MS = 3_600_000

export class FakeAws {
  url = ''
  readonly objects = new Map<string, Buffer>()
  /** Key id, region and token of each request to S3. */
  readonly signed: string[] = []
  /** Targets of CONNECT. */
  readonly tunnels: string[] = []
  /** Certificates that the proxy's tunnels present, by host. */
  readonly certificates = new Map<string, KeyAndCertificate>()
  /** If set, S3 redirects requests for other regions. */
  region: string | null = null
  /** Intercepts each request to S3. Returns true if it has responded. */
  intercept: (request: IncomingMessage, response: ServerResponse) => boolean = () => false
  #issued = 0

  static async start(t: Test): Promise<FakeAws> {
    const aws = new FakeAws()
    const server = createServer(async (request, response) =>
      aws.#serve(request, Buffer.concat(await request.toArray()), response)
    )
    server.on('connect', ({ url }, socket) => {
      aws.tunnels.push(url!)
      socket.write('HTTP/1.1 200 OK\r\n\r\n')
      const certificate = aws.certificates.get(url!.split(':')[0]!)
      const secure = new TLSSocket(socket, { isServer: true, ...certificate })
      server.emit('connection', secure)
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.teardown(() => server.close().closeAllConnections())
    aws.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    return aws
  }

  #serve(request: IncomingMessage, body: Buffer, response: ServerResponse): unknown {
    const { method, headers } = request
    const { pathname: path, searchParams: query } = new URL(request.url!, 'http://aws')
    if (path === '/latest/api/token') return response.end('session')
    if (path.endsWith('/placement/region')) return response.end('eu-north-1')
    if (path.endsWith('/security-credentials/')) return response.end('role')
    if (path.endsWith('/role')) return response.end(JSON.stringify(this.#issue()))
    if (method === 'POST') {
      const form = new URLSearchParams(String(body))
      if (form.get('WebIdentityToken') !== 'of-the-pod') return response.writeHead(400).end()
      const { Token, ...rest } = this.#issue()
      const fields = Object.entries({ ...rest, SessionToken: Token })
      const tag = (name: string, text: string): string => `<${name}>${text}</${name}>`
      const credentials = tag('Credentials', fields.map(field => tag(...field)).join(''))
      const action = form.get('Action')
      return response.end(tag(`${action}Response`, tag(`${action}Result`, credentials)))
    }
    const [id, , region] = /Credential=([^,]*)/.exec(headers.authorization!)![1]!.split('/')
    this.signed.push(`${id} ${region} ${headers['x-amz-security-token']}`)
    if (this.intercept(request, response)) return null
    if (this.region !== null && region !== this.region)
      return response.writeHead(301, { 'x-amz-bucket-region': this.region }).end()
    if (query.has('list-type')) {
      const keys = [...this.objects.keys()]
        .map(name => name.slice(path.length))
        .filter(
          key => key.startsWith(query.get('prefix')!) && key > (query.get('start-after') ?? '')
        )
        .sort((a, b) => (a < b ? -1 : 1))
        .slice(0, Number(query.get('max-keys') ?? 2))
      const contents = keys.map(key => `<Contents><Key>${key}</Key></Contents>`)
      return response.end(`<ListBucketResult>${contents.join('')}</ListBucketResult>`)
    }
    if (method === 'PUT') this.objects.set(path, body)
    if (method === 'DELETE') this.objects.delete(path)
    if (method !== 'GET') return response.end()
    return this.objects.has(path)
      ? response.end(this.objects.get(path))
      : response.writeHead(404).end()
  }

  #issue(): Record<'AccessKeyId' | 'SecretAccessKey' | 'Token' | 'Expiration', string> {
    const number = ++this.#issued
    const Expiration = new Date(Date.now() + HOUR_MS).toISOString()
    return {
      AccessKeyId: `id${number}`,
      SecretAccessKey: 'secret',
      Token: `token${number}`,
      Expiration
    }
  }
}
