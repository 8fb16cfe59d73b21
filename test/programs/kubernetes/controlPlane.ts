import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { mkdirSync, openSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { Agent, request } from 'node:https'
import { join } from 'node:path'
import process from 'node:process'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { HARNESS_ADDRESS } from '../chaos/links.ts'

export const exec = promisify(execFile)
export const API_PORT = 6443
export const SERVICE_RANGE = '10.96.0.0/16'
const TOKEN = 'token-of-the-administrator'
/** Those that need no kubelet. Without node-lifecycle, nodes need no heartbeats. */
const CONTROLLERS = [
  'statefulset,deployment,replicaset,job,cronjob,garbagecollector,namespace,disruption',
  'serviceaccount,root-ca-cert-publisher,endpointslice,persistentvolume-binder,pvc-protection'
].join()
const TIMEOUT_MS = 600_000
const CHECK_MS = 250

// biome-ignore lint/suspicious/noExplicitAny: the API server checks their fields.
export type Manifest = Record<string, any>

/** The real etcd, API server, controller manager and scheduler, with kubectl and helm. */
export class ControlPlane {
  readonly directory: string
  readonly #daemons = new Map<string, ChildProcess>()
  readonly #agent = new Agent({ keepAlive: true, rejectUnauthorized: false })

  constructor(directory: string) {
    this.directory = directory
  }

  async start(): Promise<void> {
    const path = (name: string): string => join(this.directory, name)
    mkdirSync(path('logs'), { recursive: true })
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    writeFileSync(path('accounts.key'), privateKey.export({ type: 'sec1', format: 'pem' }))
    writeFileSync(path('tokens.csv'), `${TOKEN},admin,admin,system:masters\n`)
    const cluster = {
      server: `https://${HARNESS_ADDRESS}:${API_PORT}`,
      'insecure-skip-tls-verify': true
    }
    const config = {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [{ name: 'test', cluster }],
      users: [{ name: 'test', user: { token: TOKEN } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      'current-context': 'test'
    }
    writeFileSync(path('kubeconfig'), JSON.stringify(config), { mode: 0o600 })
    process.env['KUBECONFIG'] = path('kubeconfig')
    process.env['KUBECACHEDIR'] = path('cache')
    this.daemon('etcd', '--data-dir=/mnt/etcd', '--log-level=warn')
    this.daemon(
      'kube-apiserver',
      '--etcd-servers=http://127.0.0.1:2379',
      `--cert-dir=${path('api')}`,
      `--advertise-address=${HARNESS_ADDRESS}`,
      `--service-cluster-ip-range=${SERVICE_RANGE}`,
      `--token-auth-file=${path('tokens.csv')}`,
      '--authorization-mode=RBAC',
      '--disable-admission-plugins=TaintNodesByCondition',
      '--service-account-issuer=https://kubernetes.default.svc',
      `--service-account-key-file=${path('accounts.key')}`,
      `--service-account-signing-key-file=${path('accounts.key')}`
    )
    await until('the API server', () => exec('kubectl', ['get', '--raw', '/healthz']))
    const common = [`--kubeconfig=${path('kubeconfig')}`, '--leader-elect=false', '--secure-port=0']
    this.daemon('kube-scheduler', ...common)
    const authority = `--root-ca-file=${path('api/apiserver.crt')}`
    this.daemon('kube-controller-manager', ...common, authority, `--controllers=${CONTROLLERS}`)
  }

  /** Starts a program, which ends with the run's namespaces. */
  daemon(program: string, ...args: string[]): void {
    const log = openSync(join(this.directory, 'logs', `${program}.log`), 'a')
    const child = spawn(program, args, {
      detached: true,
      stdio: ['ignore', log, log],
      env: { ...process.env, GOGC: '400' }
    })
    this.#daemons.set(program, child)
  }

  signal(program: string, signal: NodeJS.Signals): void {
    this.#daemons.get(program)!.kill(signal)
  }

  /** Calls the API. The body of a PATCH is a merge patch. Rejects unless it succeeds. */
  async call(method: string, path: string, body?: unknown): Promise<Manifest> {
    const response = await this.#open(method, path, body)
    const result = JSON.parse(await text(response)) as Manifest
    if (response.statusCode! >= 300) throw new Error(`${method} ${path}: ${result['message']}`)
    return result
  }

  /** Returns the objects of a collection by `namespace/name`, which stay up to date. */
  watch(path: string, changed: (object: Manifest, isGone: boolean) => void): Map<string, Manifest> {
    const objects = new Map<string, Manifest>()
    // The API rejects a watch while its cache of that kind starts.
    const open = async (): Promise<IncomingMessage> => {
      const response = await this.#open(
        'GET',
        `${path}?watch=true&resourceVersion=0&timeoutSeconds=7200`
      )
      if (response.statusCode !== 200) throw new Error(await text(response))
      return response
    }
    void until(path, open).then(async response => {
      for await (const line of createInterface(response)) {
        const { type, object } = JSON.parse(line) as { type: string; object: Manifest }
        if (type === 'ERROR') throw new Error(`${path}: ${object['message']}`)
        if (type === 'DELETED') objects.delete(keyOf(object))
        else objects.set(keyOf(object), object)
        changed(object, type === 'DELETED')
      }
    })
    return objects
  }

  #open(method: string, path: string, body?: unknown): Promise<IncomingMessage> {
    const data = body === undefined ? '' : JSON.stringify(body)
    const headers = {
      authorization: `Bearer ${TOKEN}`,
      'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json',
      'content-length': Buffer.byteLength(data)
    }
    const target = { host: HARNESS_ADDRESS, port: API_PORT, agent: this.#agent }
    return new Promise((resolve, reject) => {
      request({ ...target, method, path, headers }, resolve)
        .on('error', reject)
        .end(data)
    })
  }
}

export function keyOf({ metadata }: Manifest): string {
  return `${metadata.namespace}/${metadata.name}`
}

/** Returns the path of a namespaced object of the core API. */
export function pathOf(collection: string, { metadata }: Manifest): string {
  return `/api/v1/namespaces/${metadata.namespace}/${collection}/${metadata.name}`
}

export function pause(ms: number): Promise<void> {
  return new Promise(resolve => setTimeout(resolve, ms))
}

/** Resolves to the first truthy result. A rejection counts as not yet. */
export async function until<T>(what: string, check: () => T | Promise<T>): Promise<NonNullable<T>> {
  const untilMs = performance.now() + TIMEOUT_MS
  for (let cause: unknown; ; await pause(CHECK_MS)) {
    try {
      const result = await check()
      if (result) return result
    } catch (error) {
      cause = error
    }
    if (performance.now() > untilMs) throw new Error(`waited in vain for ${what}`, { cause })
  }
}
