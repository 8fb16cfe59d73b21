import {
  GROUP_RECORDS,
  KVTable,
  parseGroupRecord,
  ResponseCode,
  response,
  responseTo
} from '../protocol/index.ts'
import type { NameServerContext, NameServerHandlers } from './context.ts'
import { putGroupRecord } from './groupRecords.ts'

/** Handles KV configuration requests. A change is acknowledged once it is durable. */
export function kvHandlers(context: NameServerContext): NameServerHandlers {
  const { kv, log } = context

  return {
    async PUT_KV_CONFIG(request) {
      const { namespace = null, key = null } = request.header
      if (namespace === null || key === null) {
        return response(ResponseCode.SYSTEM_ERROR, 'namespace or key is null')
      }
      const { value, ifAbsent } = request.header
      if (ifAbsent === true && kv.get(namespace, key) !== null)
        return response(ResponseCode.SUCCESS)
      const record =
        namespace === GROUP_RECORDS ? parseGroupRecord(value, context.wallMs()) : undefined
      await (record ? putGroupRecord(context, key, record) : kv.put(namespace, key, value))
      log.info('KV entry written', { namespace, key })
      return response(ResponseCode.SUCCESS)
    },

    GET_KV_CONFIG(request) {
      const { namespace, key } = request.header
      const value = kv.get(namespace, key)
      if (value !== null) return responseTo(request, { value })
      const remark = `No config item, Namespace: ${namespace} Key: ${key}`
      return response(ResponseCode.QUERY_NOT_FOUND, remark)
    },

    async DELETE_KV_CONFIG(request) {
      const { namespace, key } = request.header
      await kv.delete(namespace, key)
      log.info('KV entry deleted', { namespace, key })
      return response(ResponseCode.SUCCESS)
    },

    LIST_KV_NAMESPACES: request =>
      responseTo(request, {}, { table: new Map(Array.from(kv.namespaces, name => [name, ''])) }),

    GET_KVLIST_BY_NAMESPACE(request) {
      const { namespace } = request.header
      const body = kvBody(context, namespace)
      if (body !== null) return responseTo(request, {}, body)
      return response(ResponseCode.QUERY_NOT_FOUND, `No config item, Namespace: ${namespace}`)
    }
  }
}

/** Returns the KVTable of a namespace; null if there is none. */
export function kvBody(
  { kv }: NameServerContext,
  namespace: string,
  includes: (key: string) => boolean = () => true
): Buffer | null {
  const entries = kv.list(namespace)
  if (entries === null) return null
  return KVTable.encode({ table: new Map([...entries].filter(([key]) => includes(key))) })
}
