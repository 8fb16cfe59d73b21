import { readFileSync } from 'node:fs'
import process from 'node:process'

/** Files of the pod's service account. */
const ACCOUNT_DIRECTORY = '/var/run/secrets/kubernetes.io/serviceaccount'
const NOT_FOUND = 404
/** Paths of the resources that are not in the core API. */
const API_PATHS: Readonly<Record<string, string>> = {
  statefulsets: 'apis/apps/v1',
  deployments: 'apis/apps/v1',
  networkpolicies: 'apis/networking.k8s.io/v1'
}

/** Kubernetes' API within one namespace. A resource is a path such as `pods/mq-0`. */
export interface KubernetesApi {
  /** Resolves to null if there is no such object. */
  find<T>(resource: string): Promise<T | null>
  /** Changes some fields, by a merge patch. */
  patch(resource: string, change: unknown): Promise<void>
  /** Creates or changes an object, whose fields then belong to `manager`. */
  apply(resource: string, object: unknown, manager: string): Promise<void>
  /** Deletes an object; the objects that it owns stay. */
  remove(resource: string): Promise<void>
}

/** Returns the API as this pod's service account may use it. Calls reject after `timeoutMs`. */
export function apiOfPod(timeoutMs: number): KubernetesApi {
  const call = async (method: string, resource: string, type: string, body?: unknown) => {
    const url = urlOf(resource)
    const response = await fetch(url, {
      method,
      // Kubernetes replaces the token while the pod runs.
      headers: { authorization: `Bearer ${accountFile('token')}`, 'content-type': type },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
      signal: AbortSignal.timeout(timeoutMs)
    })
    const result = (await response.json()) as { message?: string }
    if (response.status === NOT_FOUND && method !== 'PATCH') return null
    if (!response.ok)
      throw new Error(`${method} ${url}: ${response.status} ${result.message ?? ''}`)
    return result
  }
  return {
    find: async <T>(resource: string) =>
      (await call('GET', resource, 'application/json')) as T | null,
    async patch(resource, change) {
      await call('PATCH', resource, 'application/merge-patch+json', change)
    },
    async apply(resource, object, manager) {
      const query = `?force=true&fieldManager=${encodeURIComponent(manager)}`
      await call('PATCH', resource + query, 'application/apply-patch+yaml', object)
    },
    async remove(resource) {
      await call('DELETE', resource, 'application/json', { propagationPolicy: 'Orphan' })
    }
  }
}

function urlOf(resource: string): string {
  const { KUBERNETES_SERVICE_HOST: host = '', KUBERNETES_SERVICE_PORT: port } = process.env
  const server = `https://${host.includes(':') ? `[${host}]` : host}:${port}`
  const api = API_PATHS[resource.replace(/\W.*/, '')] ?? 'api/v1'
  return `${server}/${api}/namespaces/${accountFile('namespace')}/${resource}`
}

function accountFile(name: string): string {
  return readFileSync(`${ACCOUNT_DIRECTORY}/${name}`, 'utf8').trim()
}
