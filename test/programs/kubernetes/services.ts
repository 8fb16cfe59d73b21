import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import net from 'node:net'
import { HARNESS_ADDRESS } from '../chaos/links.ts'
import {
  type ControlPlane,
  exec,
  keyOf,
  type Manifest,
  pathOf,
  SERVICE_RANGE
} from './controlPlane.ts'

const BALANCERS = '10.97.0'
/** Names for this process, which is a client outside of any namespace. */
const OWN_HOSTS = '/mnt/hosts'
/** Time in which a Service follows its endpoints, ms. */
const PROXY_DELAY_MS = 1_000

/** Returns the directory with the `hosts` file of a namespace. */
export function dnsDirectory(namespace: string): string {
  mkdirSync(`/mnt/dns/${namespace}`, { recursive: true })
  return `/mnt/dns/${namespace}`
}

/** Simulates kube-proxy, DNS, a cloud's load balancers and external-dns. */
export class Services {
  readonly #plane: ControlPlane
  readonly #services: Map<string, Manifest>
  readonly #slices: Map<string, Manifest>
  /** The slices as kube-proxy knows them. */
  #followed: Manifest[] = []
  /** The Service behind each address that listens. */
  readonly #owners = new Map<string, string>()
  #balancers = 0

  static async open(plane: ControlPlane): Promise<Services> {
    for (const range of [SERVICE_RANGE, `${BALANCERS}.0/24`])
      await exec('ip', ['route', 'add', 'local', range, 'dev', 'lo'])
    writeFileSync(OWN_HOSTS, '127.0.0.1 localhost\n')
    await exec('mount', ['--bind', OWN_HOSTS, '/etc/hosts'])
    return new Services(plane)
  }

  private constructor(plane: ControlPlane) {
    this.#plane = plane
    this.#services = plane.watch('/api/v1/services', (service, isGone) => {
      if (!isGone && service['metadata'].name !== 'kubernetes') this.#serve(service)
      this.#writeHosts()
    })
    this.#slices = plane.watch('/apis/discovery.k8s.io/v1/endpointslices', () => {
      this.#writeHosts()
      setTimeout(() => {
        this.#followed = [...this.#slices.values()]
      }, PROXY_DELAY_MS)
    })
  }

  /** Returns the ready endpoints of a Service's port. */
  endpoints(service: string, portName: string): { host: string; port: number }[] {
    return this.#followed
      .filter(slice => serviceOf(slice) === service)
      .flatMap(slice => {
        const port = slice['ports']?.find(({ name }: Manifest) => name === portName)?.port
        return readyOf(slice).map(({ addresses }) => ({ host: addresses[0], port }))
      })
  }

  #serve(service: Manifest): void {
    const { spec } = service
    const balancer = balancerOf(service)
    if (spec.type === 'LoadBalancer' && balancer === undefined) {
      const status = { loadBalancer: { ingress: [{ ip: `${BALANCERS}.${++this.#balancers}` }] } }
      void this.#plane.call('PATCH', `${pathOf('services', service)}/status`, { status })
    }
    for (const host of [spec.clusterIP, balancer].filter(host => net.isIPv4(host ?? '')))
      for (const { name, port } of spec.ports) {
        const address = `${host}:${port}`
        if (!this.#owners.has(address))
          relay(host, port, () => this.endpoints(this.#owners.get(address)!, name))
        this.#owners.set(address, keyOf(service))
      }
  }

  #writeHosts(): void {
    const everywhere = ['127.0.0.1 localhost', `${HARNESS_ADDRESS} s3.example.com`]
    /** Namespace, address, and the name within the namespace. */
    const names: [string, string, string][] = []
    for (const service of this.#services.values()) {
      const { namespace, name, annotations } = service['metadata']
      const external = annotations?.['external-dns.alpha.kubernetes.io/hostname']
      const balancer = balancerOf(service)
      if (external && balancer) everywhere.push(`${balancer} ${external}`)
      const { clusterIP } = service['spec']
      if (clusterIP !== 'None') names.push([namespace, clusterIP, name])
    }
    everywhere.push(...names.map(([at, address, name]) => `${address} ${name}.${at}.svc`))
    // A mounted file cannot be replaced, and a truncated one would be empty for a moment.
    writeFileSync(OWN_HOSTS, everywhere.join('\n').padEnd(16_384, '\n'), { flag: 'r+' })
    for (const slice of this.#slices.values()) {
      const [namespace, service] = serviceOf(slice).split('/') as [string, string]
      for (const { hostname, addresses } of readyOf(slice)) {
        if (hostname === undefined) continue
        names.push([namespace, addresses[0], `${hostname}.${service}`])
        everywhere.push(`${addresses[0]} ${hostname}.${service}.${namespace}.svc`)
      }
    }
    for (const namespace of new Set(names.map(([at]) => at))) {
      const own = names.filter(([at]) => at === namespace).map(([, ...line]) => line.join(' '))
      const directory = dnsDirectory(namespace)
      writeFileSync(`${directory}/next`, `${[...everywhere, ...own].join('\n')}\n`)
      renameSync(`${directory}/next`, `${directory}/hosts`)
    }
  }
}

function serviceOf({ metadata }: Manifest): string {
  return `${metadata.namespace}/${metadata.labels['kubernetes.io/service-name']}`
}

function readyOf(slice: Manifest): Manifest[] {
  return (slice['endpoints'] ?? []).filter(({ conditions }: Manifest) => conditions.ready)
}

function balancerOf({ status }: Manifest): string | undefined {
  return status.loadBalancer.ingress?.[0].ip
}

/** Leads each new connection to one of the endpoints. Established ones stay where they are. */
function relay(host: string, port: number, endpoints: () => net.TcpNetConnectOpts[]): void {
  const server = net.createServer({ noDelay: true }, client => {
    const all = endpoints()
    const endpoint = all[Math.floor(Math.random() * all.length)]
    if (endpoint === undefined) {
      client.on('error', () => {}).resetAndDestroy()
      return
    }
    const socket = net.connect({ ...endpoint, noDelay: true })
    client.pipe(socket).pipe(client)
    for (const [one, other] of [
      [client, socket],
      [socket, client]
    ] as const)
      one.on('error', () => other.destroy()).on('close', () => other.end())
  })
  server.listen(port, host)
}
