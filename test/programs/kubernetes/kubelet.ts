import { chmodSync, existsSync, mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import net from 'node:net'
import { join } from 'node:path'
import { HARNESS_ADDRESS, type Links } from '../chaos/links.ts'
import { Container, type Mount } from './containers.ts'
import {
  API_PORT,
  type ControlPlane,
  exec,
  keyOf,
  type Manifest,
  pathOf,
  pause,
  until
} from './controlPlane.ts'
import { dnsDirectory } from './services.ts'
import { volumeOf } from './volumes.ts'

const ZONES = ['a', 'b', 'c']
const RESTART_MS = 3_000
const PROBE_MS = 2_000
/** Time in which the connections of an ended pod are closed, ms. */
const CLOSE_MS = 500

/** Roots of images by their tags. */
export type Images = Readonly<Record<string, string>>

/**
 * Simulates the kubelets of nine nodes in three zones. The third node of each zone is dedicated.
 * Runs only readiness probes, and sets no limits.
 */
export class Kubelets {
  readonly plane: ControlPlane
  readonly links: Links
  readonly images: Images
  /** Secrets and ConfigMaps by `namespace/name`. */
  readonly secrets: Map<string, Manifest>
  readonly configMaps: Map<string, Manifest>
  /** Pods in which a server ended by itself. */
  readonly crashes: string[] = []
  /** Called when a deleted pod's containers have ended, by `namespace/name`. */
  readonly afterStop = new Map<string, () => Promise<unknown>>()
  readonly #runs = new Map<string, PodRun>()
  readonly #pods: Map<string, Manifest>
  /** Ids of the pods in a lost zone. */
  readonly #lost = new Set<string>()

  constructor(plane: ControlPlane, links: Links, images: Images) {
    this.plane = plane
    this.links = links
    this.images = images
    this.configMaps = plane.watch('/api/v1/configmaps', () => {})
    this.secrets = plane.watch('/api/v1/secrets', secret => {
      for (const run of this.#runs.values()) run.refresh(secret)
    })
    this.#pods = plane.watch('/api/v1/pods', (pod, isGone) => this.#changed(pod, isGone))
  }

  async register(): Promise<void> {
    const capacity = { cpu: '16', memory: '64Gi', pods: '110' }
    for (const zone of ZONES)
      for (const number of [1, 2, 3]) {
        const name = `${zone}${number}`
        const labels = { 'kubernetes.io/hostname': name, 'topology.kubernetes.io/zone': zone }
        const taints = [{ key: 'dedicated', value: 'messaging', effect: 'NoSchedule' }]
        await this.plane.call('POST', '/api/v1/nodes', {
          metadata: { name, labels: number === 3 ? { ...labels, pool: 'messaging' } : labels },
          spec: number === 3 ? { taints } : {},
          status: { capacity, conditions: [{ type: 'Ready', status: 'True' }] }
        })
      }
  }

  /** Returns the pods of a namespace that have this label. */
  pods(namespace: string, label: string, value: string): Manifest[] {
    return [...this.#pods.values()].filter(
      ({ metadata }) => metadata.namespace === namespace && metadata.labels?.[label] === value
    )
  }

  /** `kubectl exec` */
  exec(namespace: string, pod: string, ...command: string[]): Promise<string> {
    return this.#runs.get(this.#pods.get(`${namespace}/${pod}`)!['metadata'].uid)!.exec(command)
  }

  /** Cuts the power of some of a namespace's servers. They count as ready for `unnoticedMs`. */
  async lose(
    namespace: string,
    isLost: (pod: Manifest) => boolean,
    unnoticedMs: number
  ): Promise<void> {
    const lost = [...this.#runs].filter(
      ([, { pod }]) =>
        pod['metadata'].namespace === namespace &&
        pod['spec'].restartPolicy === 'Always' &&
        isLost(pod)
    )
    for (const [uid] of lost) this.#lost.add(uid)
    await Promise.all(lost.map(([, run]) => run.vanish()))
    await pause(unnoticedMs)
    for (const [uid, run] of lost) {
      this.#runs.delete(uid)
      await run.report('Running', false)
    }
  }

  restoreLost(): void {
    this.#lost.clear()
    for (const pod of this.#pods.values()) this.#changed(pod, false)
  }

  #changed(pod: Manifest, isGone: boolean): void {
    const { uid, deletionTimestamp } = pod['metadata']
    if (pod['spec'].nodeName === undefined || this.#lost.has(uid)) return
    let run = this.#runs.get(uid)
    if (isGone) this.#runs.delete(uid)
    if (run === undefined && !isGone) {
      run = new PodRun(this, pod)
      this.#runs.set(uid, run)
    }
    if (deletionTimestamp !== undefined || isGone) void run?.stop()
  }
}

export function zoneOf(pod: Manifest): string {
  return pod['spec'].nodeName[0]
}

let networks = 0

class PodRun {
  readonly pod: Manifest
  readonly #host: Kubelets
  readonly #directory: string
  readonly #network = `p${++networks}`
  readonly #containers = new Map<Container, Manifest>()
  readonly #done: Promise<void>
  #address = ''
  #versions = 0
  #isEnding: boolean = false
  #isLost: boolean = false

  constructor(host: Kubelets, pod: Manifest) {
    this.#host = host
    this.pod = pod
    this.#directory = `/mnt/pods/${this.#network}`
    const isOver = ['Succeeded', 'Failed'].includes(pod['status'].phase)
    this.#done = isOver ? Promise.resolve() : this.#run()
  }

  exec(command: readonly string[]): Promise<string> {
    return [...this.#containers.keys()][0]!.exec(command)
  }

  /** Updates the volumes that show this Secret. */
  refresh(changed: Manifest): void {
    if (this.#isEnding || this.#address === '') return
    for (const volume of this.pod['spec'].volumes ?? [])
      if (this.#key(volume.secret?.secretName) === keyOf(changed))
        this.#fill(volume).catch(() => {})
  }

  async stop(): Promise<void> {
    if (this.#isEnding) return
    this.#isEnding = true
    const graceMs = this.pod['spec'].terminationGracePeriodSeconds * 1000
    const killed = setTimeout(() => {
      this.#host.crashes.push(`${keyOf(this.pod)} did not end within its grace`)
      for (const container of this.#containers.keys()) void container.signal('KILL')
    }, graceMs)
    await Promise.all(
      [...this.#containers].map(async ([container, { lifecycle }]) => {
        if (lifecycle !== undefined)
          await container.exec(lifecycle.preStop.exec.command).catch(() => {})
        await container.signal('TERM')
      })
    )
    await this.#done
    clearTimeout(killed)
    await this.#host.afterStop.get(keyOf(this.pod))?.()
    const options = { gracePeriodSeconds: 0, preconditions: { uid: this.pod['metadata'].uid } }
    await this.#host.plane.call('DELETE', pathOf('pods', this.pod), options).catch(() => {})
  }

  /** Ends without a word to its peers. */
  async vanish(): Promise<void> {
    this.#isEnding = this.#isLost = true
    await exec('ip', ['link', 'del', `v-${this.#network}`]).catch(() => {})
    for (const container of this.#containers.keys()) void container.signal('KILL')
  }

  async report(phase: string, isReady: boolean): Promise<void> {
    const lastTransitionTime = new Date().toISOString()
    const status = isReady ? 'True' : 'False'
    const conditions = [{ type: 'Ready', status, lastTransitionTime }]
    const change = {
      metadata: { uid: this.pod['metadata'].uid },
      status: { phase, conditions, podIP: this.#address, podIPs: [{ ip: this.#address }] }
    }
    await this.#host.plane
      .call('PATCH', `${pathOf('pods', this.pod)}/status`, change)
      .catch(() => {})
  }

  async #run(): Promise<void> {
    const { volumes = [], initContainers = [], containers, restartPolicy } = this.pod['spec']
    for (const volume of volumes)
      await until(`the volume ${volume.name}`, () => this.#isEnding || this.#fill(volume))
    this.#address = await this.#host.links.addNode(this.#network)
    await exec('ip', ['-n', this.#network, 'route', 'add', 'default', 'via', HARNESS_ADDRESS])
    await this.report('Pending', false)
    for (const spec of initContainers)
      while (!this.#isEnding && (await this.#start(spec)) !== 0) await pause(RESTART_MS)
    await this.report('Running', false)
    const isServer = restartPolicy === 'Always'
    if (isServer) void this.#probe(containers[0])
    const codes = await Promise.all(
      containers.map((spec: Manifest) => (isServer ? this.#keepRunning(spec) : this.#start(spec)))
    )
    if (this.#isLost) return
    await this.report(codes.every(code => code === 0) ? 'Succeeded' : 'Failed', false)
    await pause(CLOSE_MS)
    await exec('ip', ['link', 'del', `v-${this.#network}`]).catch(() => {})
  }

  async #keepRunning(spec: Manifest): Promise<number> {
    for (;;) {
      const code = await this.#start(spec)
      if (this.#isEnding) return code
      this.#host.crashes.push(`${keyOf(this.pod)} ended with ${code}`)
      await pause(RESTART_MS)
    }
  }

  async #start(spec: Manifest): Promise<number> {
    const env = await until('a Secret', () => this.#isEnding || this.#variables(spec))
    if (env === true || this.#isEnding) return 0
    const { metadata, spec: podSpec } = this.pod
    const { runAsUser, runAsGroup } = podSpec.securityContext
    const mounts: Mount[] = (spec['volumeMounts'] ?? []).map((mount: Manifest) => ({
      source: this.#source(podSpec.volumes.find(({ name }: Manifest) => name === mount['name'])),
      target: mount['mountPath'],
      readOnly: mount['readOnly'] === true
    }))
    const dns = { source: dnsDirectory(metadata.namespace), target: '/etc/dns', readOnly: true }
    const container = new Container({
      root: this.#host.images[spec['image'].split(':').at(-1)]!,
      network: this.#network,
      hostname: metadata.name,
      user: `${runAsUser}:${runAsGroup}`,
      isReadOnly: spec['securityContext'].readOnlyRootFilesystem,
      mounts: [...mounts, dns],
      env,
      command: spec['command'],
      log: join(this.#host.plane.directory, 'logs', `${metadata.namespace}.${metadata.name}.log`)
    })
    this.#containers.set(container, spec)
    return container.ended.finally(() => this.#containers.delete(container))
  }

  /** Throws while a Secret or one of its keys is missing. */
  #variables({ env = [], envFrom = [] }: Manifest): Record<string, string> {
    const variables: Record<string, string> = {
      KUBERNETES_SERVICE_HOST: HARNESS_ADDRESS,
      KUBERNETES_SERVICE_PORT: String(API_PORT)
    }
    for (const { secretRef } of envFrom) Object.assign(variables, this.#secret(secretRef.name))
    for (const { name, value = '', valueFrom } of env) {
      const from = valueFrom?.secretKeyRef
      if (from?.optional === true && this.#secret(from.name)[from.key] === undefined) continue
      if (from !== undefined) variables[name] = this.#secret(from.name)[from.key]!.toString()
      else variables[name] = valueFrom === undefined ? value.replaceAll('$$', '$') : this.#address
    }
    return variables
  }

  #key(name: string): string {
    return `${this.pod['metadata'].namespace}/${name}`
  }

  #secret(name: string): Record<string, string> {
    return decoded(this.#host.secrets.get(this.#key(name))!)
  }

  #source({ name, persistentVolumeClaim: claim }: Manifest): string {
    return claim === undefined ? join(this.#directory, name) : volumeOf(this.#key(claim.claimName))
  }

  /** Makes a volume or updates its files, all at once by a link as kubelet does. */
  async #fill(volume: Manifest): Promise<true> {
    const { secret, projected, persistentVolumeClaim } = volume
    if (persistentVolumeClaim !== undefined) return true
    const directory = this.#source(volume)
    const isOptional = secret?.optional === true
    const isAbsent = isOptional && !this.#host.secrets.has(this.#key(secret.secretName))
    const all = secret === undefined || isAbsent ? {} : this.#secret(secret.secretName)
    const items: Manifest[] | undefined = secret?.items?.filter(
      ({ key }: Manifest) => !isOptional || key in all
    )
    const named = items?.map(({ key, path }) => [path, all[key]!.toString()] as const)
    const files = projected === undefined ? (named ?? Object.entries(all)) : await this.#account()
    mkdirSync(directory, { recursive: true })
    if (volume['emptyDir'] !== undefined) chmodSync(directory, 0o777)
    if (files.length === 0) return true
    const version = `..${++this.#versions}`
    mkdirSync(join(directory, version))
    for (const [name, text] of files) writeFileSync(join(directory, version, name), text)
    symlinkSync(version, join(directory, '..next'))
    renameSync(join(directory, '..next'), join(directory, '..data'))
    for (const [name] of files)
      if (!existsSync(join(directory, name))) symlinkSync(`..data/${name}`, join(directory, name))
    return true
  }

  async #account(): Promise<(readonly [string, string])[]> {
    const { namespace } = this.pod['metadata']
    const account = { metadata: { namespace, name: this.pod['spec'].serviceAccountName } }
    const path = `${pathOf('serviceaccounts', account)}/token`
    const { status } = await this.#host.plane.call('POST', path, { spec: {} })
    const authority = this.#host.configMaps.get(this.#key('kube-root-ca.crt'))!['data']['ca.crt']
    return Object.entries({ token: status.token, 'ca.crt': authority, namespace })
  }

  async #probe({ readinessProbe: probe, ports }: Manifest): Promise<void> {
    const { port: name, path } = probe.httpGet ?? probe.tcpSocket
    const port = ports.find((each: Manifest) => each['name'] === name).containerPort
    let failures = probe.failureThreshold
    for (; !this.#isEnding; await pause(probe.periodSeconds * 1000)) {
      const wasReady = failures < probe.failureThreshold
      failures = (await passes(this.#address, port, path)) ? 0 : failures + 1
      const isReady = failures < probe.failureThreshold
      if (isReady !== wasReady && !this.#isEnding) await this.report('Running', isReady)
    }
  }
}

/** Returns the texts of a Secret. */
export function decoded({ data = {} }: Manifest): Record<string, string> {
  const entries = Object.entries<string>(data)
  return Object.fromEntries(
    entries.map(([key, text]) => [key, String(Buffer.from(text, 'base64'))])
  )
}

function passes(host: string, port: number, path: string | undefined): Promise<boolean> {
  if (path !== undefined)
    return fetch(`http://${host}:${port}${path}`, { signal: AbortSignal.timeout(PROBE_MS) })
      .then(response => response.text().then(() => response.ok))
      .catch(() => false)
  return new Promise(resolve => {
    const socket = net.connect({ host, port, timeout: PROBE_MS }, () => {
      socket.destroy()
      resolve(true)
    })
    socket.on('error', () => resolve(false)).on('timeout', () => socket.destroy(new Error('late')))
  })
}
