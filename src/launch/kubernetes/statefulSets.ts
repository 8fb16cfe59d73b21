/** Changes of StatefulSets that Kubernetes does not make by itself. */
import { isDeepStrictEqual } from 'node:util'
import { reasonOf } from '../../platform/index.ts'
import {
  type ClaimTemplate,
  type DesiredSet,
  type DesiredWorkload,
  type Hook,
  waitFor
} from './hook.ts'

/** A group has at most 16 members. Claims stay when their set shrinks. */
const ORDINALS = 16
const UNITS = 'kmgtpe'
/** The API server's rejection of a larger claim whose class lacks `allowVolumeExpansion`. */
const NOT_EXPANDABLE = /must support resize/
/** Smallest group that keeps its majority while one member replicates to an empty volume. */
const MIN_MEMBERS_TO_REPLACE = 3

export interface Metadata {
  readonly name: string
  readonly uid: string
  readonly generation?: number
  readonly resourceVersion?: string
  readonly deletionTimestamp?: string
  readonly labels?: Readonly<Record<string, string>>
  readonly annotations?: Readonly<Record<string, string>>
  readonly managedFields?: readonly {
    manager: string
    subresource?: string
    fieldsV1?: Record<string, object>
  }[]
}

interface StatefulSet {
  readonly metadata: Metadata
  readonly spec: {
    readonly replicas: number
    readonly minReadySeconds?: number
    readonly volumeClaimTemplates?: readonly ClaimTemplate[]
  }
  readonly status: {
    readonly observedGeneration?: number
    readonly replicas?: number
    readonly updatedReplicas?: number
    readonly availableReplicas?: number
    readonly currentRevision?: string
    readonly updateRevision?: string
  }
}

interface Condition {
  readonly type: string
  readonly status: string
  readonly message?: string
}

interface Pod {
  readonly metadata: Metadata
  readonly spec: { readonly volumes?: readonly { readonly name: string }[] }
  readonly status?: { readonly conditions?: readonly Condition[] }
}

interface Claim extends ClaimTemplate {
  readonly metadata: Metadata
  readonly status?: {
    readonly capacity?: { readonly storage: string }
    readonly conditions?: readonly Condition[]
  }
}

/**
 * Returns why a rolling update of the set is unsafe, or null if it is safe. Kubernetes would stop a
 * member while another one is down.
 */
export async function updateBlocker({ api }: Hook, desired: DesiredSet): Promise<string | null> {
  const set = await api.find<StatefulSet>(`statefulsets/${desired.name}`)
  if (set === null) return null
  const count = Math.min(set.spec.replicas, desired.replicas)
  const { currentRevision, updateRevision } = set.status
  const down: string[] = []
  let ready = 0
  for (let ordinal = 0; ordinal < count; ordinal += 1) {
    const name = `${desired.name}-${ordinal}`
    const pod = await api.find<Pod>(`pods/${name}`)
    // An update is stuck at its first pod. The next update may fix it, and also starts there.
    const isStuck = ordinal === set.spec.replicas - 1 && currentRevision !== updateRevision
    if (isReady(pod)) ready += 1
    else if (!isStuck) down.push(name)
  }
  // Without any ready pod there is nothing to protect.
  return down.length === 0 || ready === 0 ? null : `not ready: ${down.join(', ')}`
}

/** Returns what the set's rolling update still has to do, or null if it is complete. */
export async function rolloutBlocker({ api }: Hook, name: string): Promise<string | null> {
  const set = await api.find<StatefulSet>(`statefulsets/${name}`)
  if (set === null) return `there is no StatefulSet ${name}`
  const { replicas } = set.spec
  const { observedGeneration, updatedReplicas = 0, availableReplicas = 0 } = set.status
  if (observedGeneration !== set.metadata.generation) return `${name} has just changed`
  if (updatedReplicas < replicas) return `${name}: ${updatedReplicas} of ${replicas} pods are new`
  if ((set.status.replicas ?? 0) > replicas) return `${name} has more than ${replicas} pods`
  if (availableReplicas >= replicas) return null
  return `${name}: ${availableReplicas} of ${replicas} pods are available`
}

/** @throws Error if the desired volumes are smaller, because Kubernetes cannot shrink them. */
export async function assertNoShrink({ api }: Hook, { name, claim }: DesiredSet): Promise<void> {
  const set = await api.find<StatefulSet>(`statefulsets/${name}`)
  const present = set?.spec.volumeClaimTemplates?.[0]
  if (present !== undefined && bytesOf(sizeOf(claim)) < bytesOf(sizeOf(present)))
    throw new Error(
      `the volumes of ${name} cannot shrink to ${sizeOf(claim)}: set storage.size to ${sizeOf(present)} or more`
    )
}

/**
 * Takes `spec.replicas` back from `kubectl scale`. Helm 4 applies on the server, which rejects a
 * change to a field that has another manager.
 */
export async function reclaimReplicas(
  { api, context }: Hook,
  kind: 'statefulsets' | 'deployments',
  { name, replicas }: DesiredWorkload
): Promise<void> {
  const resource = `${kind}/${name}`
  const workload = await api.find<Pick<StatefulSet, 'metadata' | 'spec'>>(resource)
  if (workload === null) return
  const { managedFields = [], resourceVersion } = workload.metadata
  const kept = managedFields.filter(({ subresource }) => subresource !== 'scale')
  if (kept.length === managedFields.length) return
  await api.patch(resource, { metadata: { managedFields: kept, resourceVersion } })
  const present = workload.spec.replicas
  if (present !== replicas)
    context.note('%s was scaled to %d pods; the values set it to %d%n', name, present, replicas)
}

/**
 * Applies the desired claim template to a set, although the API does not allow changing it. Expands
 * the claims one at a time, then replaces the set while its pods keep running, then replaces the
 * claims that cannot expand. Safe to repeat after an interruption.
 */
export async function alignClaims(hook: Hook, desired: DesiredSet): Promise<void> {
  const resource = `statefulsets/${desired.name}`
  const before = await hook.api.find<StatefulSet>(resource)
  const running = before?.spec.replicas ?? 0
  const toReplace: number[] = []
  for (let ordinal = 0; ordinal < ORDINALS; ordinal += 1) {
    if (await growClaim(hook, desired, ordinal, ordinal < running)) continue
    const name = claimName(desired, ordinal)
    if (ordinal < running) {
      assertReplaceable(desired, name, running)
      toReplace.push(ordinal)
    } else hook.context.note('%s is unused, and its class cannot expand it%n', name)
  }
  // Expansion takes minutes, during which the set may have changed.
  const set = await hook.api.find<StatefulSet>(resource)
  if (set === null) return
  const present = set.spec.volumeClaimTemplates?.[0]
  if (present === undefined || !isDeepStrictEqual(normalized(present), normalized(desired.claim)))
    await replaceSet(hook, set, desired.claim)
  for (let ordinal = 0; ordinal < set.spec.replicas; ordinal += 1)
    await attachClaim(hook, desired, ordinal)
  for (const ordinal of toReplace) await replaceClaim(hook, desired, ordinal, running)
}

function claimName({ name, claim }: DesiredSet, ordinal: number): string {
  return `${claim.metadata.name}-${name}-${ordinal}`
}

/** Expands a claim that is too small. Resolves to false if its storage class forbids that. */
async function growClaim(
  hook: Hook,
  desired: DesiredSet,
  ordinal: number,
  isInUse: boolean
): Promise<boolean> {
  const name = claimName(desired, ordinal)
  const resource = `persistentvolumeclaims/${name}`
  const claim = await hook.api.find<Claim>(resource)
  // The API resizes bound claims only.
  if (claim?.status?.capacity === undefined) return true
  const storage = sizeOf(desired.claim)
  if (bytesOf(claim.status.capacity.storage) >= bytesOf(storage)) return true
  if (bytesOf(sizeOf(claim)) < bytesOf(storage)) {
    try {
      await hook.api.patch(resource, { spec: { resources: { requests: { storage } } } })
    } catch (error) {
      if (NOT_EXPANDABLE.test(reasonOf(error))) return false
      throw new Error(`${name} cannot grow to ${storage}: ${reasonOf(error)}`, { cause: error })
    }
    hook.context.note('%s grows from %s to %s%n', name, sizeOf(claim), storage)
  }
  // The file system of an unused volume grows when it is mounted.
  if (!isInUse) return true
  await waitFor(hook, hook.plan.timeoutSeconds, async () => {
    const { capacity, conditions = [] } = (await hook.api.find<Claim>(resource))?.status ?? {}
    if (bytesOf(capacity?.storage ?? '0') >= bytesOf(storage)) return null
    const details = conditions.map(({ type, message }) => `; ${message ?? type}`).join('')
    return `${name} has ${capacity?.storage} of ${storage}${details}`
  })
  return true
}

/** @throws Error if replacing the claim would lose data or stop the group. */
function assertReplaceable(desired: DesiredSet, claim: string, running: number): void {
  if (desired.isReplicated === true && running >= MIN_MEMBERS_TO_REPLACE) return
  const remedy =
    desired.isReplicated === true
      ? `Scale ${desired.name} to ${MIN_MEMBERS_TO_REPLACE} members first: their claims can then be replaced one at a time`
      : 'A name server cannot replicate its data to a new claim: keep the size'
  throw new Error(`the storage class of ${claim} cannot expand volumes. ${remedy}`)
}

/** Gives a member a new, empty claim, and waits until it has replicated the group's log. */
async function replaceClaim(
  hook: Hook,
  desired: DesiredSet,
  ordinal: number,
  running: number
): Promise<void> {
  const { api, context, plan } = hook
  // The data that is deleted must be on all other members, whatever `healthySeconds` allows.
  await waitFor(hook, plan.timeoutSeconds, async () => {
    for (let other = 0; other < running; other += 1) {
      const pod = `${desired.name}-${other}`
      if (other !== ordinal && !isReady(await api.find<Pod>(`pods/${pod}`)))
        return `${pod} is not ready`
    }
    return null
  })
  const name = claimName(desired, ordinal)
  context.note('%s is replaced by a claim of %s%n', name, sizeOf(desired.claim))
  // Kubernetes keeps the claim until its pod has ended, then creates a new one for the next pod.
  await api.remove(`persistentvolumeclaims/${name}`)
  await restartPod(hook, desired, ordinal)
}

async function replaceSet(hook: Hook, set: StatefulSet, claim: ClaimTemplate): Promise<void> {
  const { api, context, plan } = hook
  const { name, labels, annotations, managedFields = [] } = set.metadata
  const resource = `statefulsets/${name}`
  await api.remove(resource)
  await waitFor(hook, plan.timeoutSeconds, async () =>
    (await api.find(resource)) === null ? null : `${name} releases its pods`
  )
  // With another field manager, the installer's next server-side apply would conflict.
  const owner = managedFields.find(
    ({ fieldsV1 }) => 'f:serviceName' in (fieldsV1?.['f:spec'] ?? {})
  )
  const next = {
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: { name, labels, annotations },
    spec: { ...set.spec, volumeClaimTemplates: [claim] }
  }
  await waitFor(hook, plan.timeoutSeconds, () =>
    api.apply(resource, next, owner?.manager ?? 'helm').then(() => null)
  )
  context.note('%s now requests volumes of %s%n', name, sizeOf(claim))
}

/**
 * Restarts a pod that was created before its set had volumes. The set's controller tries to add the
 * volume to the running pod, is rejected, and then never proceeds to higher ordinals.
 */
async function attachClaim(hook: Hook, desired: DesiredSet, ordinal: number): Promise<void> {
  const name = `${desired.name}-${ordinal}`
  const pod = await hook.api.find<Pod>(`pods/${name}`)
  if (pod === null || pod.spec.volumes?.some(({ name }) => name === desired.claim.metadata.name))
    return
  hook.context.note('%s restarts with a volume%n', name)
  await restartPod(hook, desired, ordinal)
}

/** Deletes a pod, and waits until its successor has been ready for `minReadySeconds`. */
async function restartPod(hook: Hook, desired: DesiredSet, ordinal: number): Promise<void> {
  const { api, context, plan } = hook
  const name = `${desired.name}-${ordinal}`
  const old = await api.find<Pod>(`pods/${name}`)
  await api.remove(`pods/${name}`)
  const set = await api.find<StatefulSet>(`statefulsets/${desired.name}`)
  const { clock } = context.platform
  let unreadyMs = clock.monotonicMs()
  await waitFor(hook, plan.timeoutSeconds, async () => {
    const pod = await api.find<Pod>(`pods/${name}`)
    if (pod?.metadata.uid === old?.metadata.uid || !isReady(pod)) {
      unreadyMs = clock.monotonicMs()
      return `${name} is not ready`
    }
    const isAvailable = clock.monotonicMs() - unreadyMs >= (set?.spec.minReadySeconds ?? 0) * 1000
    return isAvailable ? null : `${name} has just become ready`
  })
}

function isReady(pod: Pod | null): boolean {
  if (pod === null || pod.metadata.deletionTimestamp !== undefined) return false
  const conditions = pod.status?.conditions ?? []
  return conditions.some(({ type, status }) => type === 'Ready' && status === 'True')
}

/** Returns what the chart sets in a template, without the API's defaults and spelling. */
function normalized(claim: ClaimTemplate): unknown[] {
  const { name, labels = {}, annotations = {} } = claim.metadata
  return [name, labels, annotations, claim.spec.storageClassName, bytesOf(sizeOf(claim))]
}

function sizeOf(claim: ClaimTemplate): string {
  return claim.spec.resources.requests.storage
}

/** Parses a quantity of Kubernetes, such as `1.5Ti` or `500G`. */
function bytesOf(quantity: string): number {
  const [, digits, unit, binary] = /^([\d.]+)(?:([kKMGTPE])(i)?)?$/.exec(quantity) ?? []
  if (digits === undefined) return Number(quantity)
  const power = unit === undefined ? 0 : UNITS.indexOf(unit.toLowerCase()) + 1
  return Number(digits) * (binary === undefined ? 1000 : 1024) ** power
}
