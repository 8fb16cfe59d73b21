import { mkdirSync } from 'node:fs'
import { type ControlPlane, exec, keyOf, type Manifest, pathOf, pause } from './controlPlane.ts'

const DRIVER = 'memory.test'
/** Time that a cloud takes to grow a disk, ms; shortened. */
const GROW_MS = 2_000

/** Returns the directory of a claim, which is named `namespace/name`. */
export function volumeOf(claim: string): string {
  return `/mnt/volumes/${claim}`
}

/** Simulates cloud disks: each is an in-memory file system of the claim's size, in one zone. */
export class Volumes {
  /** Namespaces in which two disks grew at the same time. */
  readonly hurried = new Set<string>()
  readonly #plane: ControlPlane
  readonly #made = new Set<string>()
  /** Namespaces by the ids of their growing claims. */
  readonly #growing = new Map<string, string>()

  constructor(plane: ControlPlane) {
    this.#plane = plane
    plane.watch('/api/v1/persistentvolumeclaims', (claim, isGone) => {
      if (!isGone) void this.#serve(claim)
    })
  }

  /** Makes the default class and `gp3`, whose disks can grow, and `fixed`. */
  async register(): Promise<void> {
    for (const name of ['standard', 'gp3', 'fixed']) {
      const isDefault = String(name === 'standard')
      const annotations = { 'storageclass.kubernetes.io/is-default-class': isDefault }
      await this.#plane.call('POST', '/apis/storage.k8s.io/v1/storageclasses', {
        metadata: { name, annotations },
        provisioner: DRIVER,
        volumeBindingMode: 'WaitForFirstConsumer',
        allowVolumeExpansion: name !== 'fixed'
      })
    }
  }

  async #serve(claim: Manifest): Promise<void> {
    const { namespace, uid, annotations } = claim['metadata']
    const { storage } = claim['spec'].resources.requests
    const node = annotations?.['volume.kubernetes.io/selected-node']
    const size = `size=${storage.replace('i', '')}`
    const directory = volumeOf(keyOf(claim))
    if (node !== undefined && !this.#made.has(uid)) {
      this.#made.add(uid)
      mkdirSync(directory, { recursive: true })
      // As after fsGroup.
      await exec('mount', ['-t', 'tmpfs', '-o', `${size},gid=3000,mode=2775`, 'tmpfs', directory])
      await this.#publish(claim, node[0])
    }
    const present = claim['status'].capacity?.storage
    if (present === undefined || present === storage || this.#growing.has(uid)) return
    if ([...this.#growing.values()].includes(namespace)) this.hurried.add(namespace)
    this.#growing.set(uid, namespace)
    await pause(GROW_MS)
    await exec('mount', ['-o', `remount,${size}`, directory])
    this.#growing.delete(uid)
    const path = `${pathOf('persistentvolumeclaims', claim)}/status`
    await this.#plane.call('PATCH', path, { status: { capacity: { storage } } })
  }

  async #publish({ metadata, spec }: Manifest, zone: string): Promise<void> {
    const { namespace, name, uid } = metadata
    const matchExpressions = [
      { key: 'topology.kubernetes.io/zone', operator: 'In', values: [zone] }
    ]
    await this.#plane.call('POST', '/api/v1/persistentvolumes', {
      metadata: { name: uid },
      spec: {
        capacity: spec.resources.requests,
        accessModes: spec.accessModes,
        storageClassName: spec.storageClassName,
        claimRef: { namespace, name, uid },
        csi: { driver: DRIVER, volumeHandle: uid },
        nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } }
      }
    })
  }
}
