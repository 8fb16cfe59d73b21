import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Test } from 'tap'

/** Few, so that a list has several pages. */
const PAGE_KEYS = 3

/** As much of an S3-compatible store as backups need. Rejects every fifth request, as busy stores do. */
export async function objectStore(t: Test): Promise<{ url: string; objects: Map<string, Buffer> }> {
  const objects = new Map<string, Buffer>()
  let requests = 0
  const server = createServer(async (request, response) => {
    const chunks: Buffer[] = []
    for await (const chunk of request) chunks.push(chunk)
    const url = new URL(request.url!, 'http://store')
    const key = url.pathname.slice(1).replace(/\/$/, '')
    const signature = /^AWS4-HMAC-SHA256 Credential=key\/\d{8}\/region-1\/s3\/aws4_request, /
    const respond = (status: number, body: string | Buffer = ''): void => {
      response.writeHead(status).end(body)
    }
    requests += 1
    if (!signature.test(request.headers.authorization ?? ''))
      respond(403, '<Error><Code>AccessDenied</Code></Error>')
    else if (requests % 5 === 0) respond(503, '<Error><Code>SlowDown</Code></Error>')
    else if (request.method === 'PUT') {
      objects.set(key, Buffer.concat(chunks))
      respond(200)
    } else if (request.method === 'DELETE') {
      objects.delete(key)
      respond(204)
    } else if (url.searchParams.has('list-type')) respond(200, listText(key, url.searchParams))
    else if (objects.has(key)) respond(200, objects.get(key))
    else respond(404, '<Error><Code>NoSuchKey</Code></Error>')
  })
  const listText = (bucket: string, query: URLSearchParams): string => {
    const after = query.get('continuation-token') ?? ''
    const left = [...objects.keys()]
      .filter(key => key.startsWith(`${bucket}/${query.get('prefix')}`) && key > after)
      .sort((a, b) => (a < b ? -1 : 1))
    const page = left.slice(0, PAGE_KEYS)
    const keys = page.map(key => `<Contents><Key>${key.slice(bucket.length + 1)}</Key></Contents>`)
    const next = left.length > page.length ? page.at(-1) : undefined
    const token = next === undefined ? '' : `<NextContinuationToken>${next}</NextContinuationToken>`
    return `<ListBucketResult>${keys.join('')}${token}</ListBucketResult>`
  }
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => new Promise(resolve => server.close(resolve)))
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, objects }
}
