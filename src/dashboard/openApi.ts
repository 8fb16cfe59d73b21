import { z } from 'zod'
import type { Action } from './action.ts'
import type { Data } from './page.ts'
import { commandResponse, previewResponse } from './runner.ts'

type Json = Readonly<Record<string, unknown>>

/** Returns the OpenAPI document of all pages and actions. `server` is the path of the API. */
export function openApiOf(
  pages: readonly Data[],
  actions: readonly Action[],
  server: string
): object {
  const paths: Record<string, Json> = {}
  const parameters = [{ $ref: '#/components/parameters/nameServers' }]
  for (const page of pages) paths[apiPath(page.path)] = { parameters, get: readOf(page) }
  for (const action of actions)
    paths[`/actions/${action.name}`] = { parameters, post: changeOf(action) }
  return {
    openapi: '3.1.0',
    info: { title: 'LedgerMQ console', version: '1' },
    servers: [{ url: server }],
    paths,
    components: {
      parameters: {
        nameServers: {
          name: 'nameServers',
          in: 'query',
          description:
            'name servers of the requested cluster, as in /name-servers; default: the default',
          schema: { type: 'string' }
        }
      },
      securitySchemes: { account: { type: 'http', scheme: 'basic' } }
    },
    security: [{}, { account: [] }]
  }
}

/** Returns the path below `/api` in the form of OpenAPI. */
function apiPath(path: string): string {
  return path === '/' ? '/cluster' : path.replace(/:(\w+)/g, '{$1}')
}

function readOf({ path, summary, fields, response }: Data): Json {
  const inPath = [...path.matchAll(/:(\w+)/g)].map(([, name]) => name)
  const schema = { type: 'string' }
  return {
    summary,
    parameters: [
      ...inPath.map(name => ({ name, in: 'path', required: true, schema })),
      ...Object.entries(fields).map(([name, description]) => ({
        name,
        in: 'query',
        description,
        schema
      }))
    ],
    responses: responsesOf(response, inPath.length > 0 ? { 404: 'There is no such object' } : {})
  }
}

function changeOf({ name, title, fields }: Action): Json {
  return {
    operationId: name,
    summary: title,
    description: 'For administrators.',
    parameters: [
      {
        name: 'preview',
        in: 'query',
        description: 'anything: returns the effect and changes nothing',
        schema: { type: 'string' }
      }
    ],
    requestBody: {
      required: true,
      content: { 'application/json': { schema: schemaOf(fields, 'input') } }
    },
    responses: responsesOf(z.union([commandResponse, previewResponse]), {
      400: 'A field is wrong',
      403: 'The account may not change anything',
      404: 'There is no such object'
    })
  }
}

function responsesOf(response: z.ZodType, rejections: Readonly<Record<string, string>>): Json {
  const error = z.object({ error: z.string() })
  const json = (schema: z.ZodType): Json => ({
    'application/json': { schema: schemaOf(schema, 'output') }
  })
  const all = {
    ...rejections,
    502: 'A broker or name server rejected the request or did not respond'
  }
  const responses: Record<string, Json> = {
    200: { description: 'Success', content: json(response) }
  }
  for (const [status, description] of Object.entries(all))
    responses[status] = { description, content: json(error) }
  return responses
}

function schemaOf(schema: z.ZodType, io: 'input' | 'output'): Json {
  const { $schema: _, ...rest } = z.toJSONSchema(schema, { io })
  return rest
}
