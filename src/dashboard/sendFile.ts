import type { Context } from 'hono'
import type { FileContent } from './page.ts'

/**
 * Responds with a file download. Rejects if its first chunk cannot be generated. A later error
 * aborts the connection, so that a partial file is not mistaken for a complete one.
 */
export async function sendFile(
  context: Context,
  { name, type, parts }: FileContent
): Promise<Response> {
  const first = await parts.next()
  return context.body(ReadableStream.from(resumed(first, parts)), 200, {
    'content-type': type,
    'content-disposition': `attachment; filename="${name.replace(/[^\w.%-]/g, '_')}"`,
    // Otherwise the server treats an early error as the end of the file.
    'transfer-encoding': 'chunked'
  })
}

async function* resumed<T>(first: IteratorResult<T>, rest: AsyncGenerator<T>): AsyncGenerator<T> {
  if (first.done !== true) yield first.value
  yield* rest
}
