import { hostname } from 'node:os'
import { type Broker, handleProbe } from '../broker/index.ts'
import { type Clock, type Logger, LogOnce, PeriodicTask, reasonOf } from '../platform/index.ts'
import { apiOfPod, type KubernetesApi } from './kubernetes/api.ts'

/**
 * Label of the leader's pod, with the name of its StatefulSet. A Service selects the leader by it.
 */
const LEADER_LABEL = 'ledgermq/leader-of'
/** Interval between checks whether this broker is the leader, ms. */
const POLL_MS = 250
/** Interval at which a leader reconciles the pods with its group, ms. */
const REPEAT_MS = 10_000
/** Delay after a failed call, ms. */
const RETRY_MS = 1_000
/** Time after which a new leader without the label advertises its own address, ms. */
const LABEL_WAIT_MS = 1_500
const CALL_TIMEOUT_MS = 3_000

/** The pod of a StatefulSet, identified by its Kubernetes names. */
interface Pod {
  readonly name: string
  readonly statefulSet: string
  readonly ordinal: number
}

/**
 * Reconciles a group with its StatefulSet through the Kubernetes API. The leader labels its pod and
 * removes members whose pods were permanently deleted. A pod that is removed by a scale-down leaves
 * the group itself (`isDesired`). A leader that cannot label its pod registers its own address
 * instead of the Service's, so a failover does not depend on the API server.
 */
export class Kubernetes {
  readonly #broker: Broker
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #pod: Pod
  readonly #api: KubernetesApi
  readonly #poll: PeriodicTask
  /** Monotonic time at which the leader's duties are due again, ms. */
  #dueMs = 0
  /** Whether this pod has had the label since it became the leader. */
  #isLabelled: boolean = false
  readonly #failure = new LogOnce()

  /** @throws Error if this host is not a pod of a StatefulSet. */
  constructor(
    broker: Broker,
    logger: Logger,
    { api = apiOfPod(CALL_TIMEOUT_MS), podName = hostname(), clock = broker.platform.clock } = {}
  ) {
    this.#clock = clock
    this.#api = api
    this.#broker = broker
    this.#poll = new PeriodicTask(clock, () => this.#reconcile())
    this.#logger = logger
    this.#pod = podOf(podName)
  }

  start(): void {
    this.#poll.every(POLL_MS)
  }

  stop(): void {
    this.#poll.cancel()
  }

  /**
   * Returns whether the StatefulSet will restart this pod. Assumes so if the API does not respond.
   */
  async isDesired(): Promise<boolean> {
    try {
      return isDesired(this.#pod.ordinal, await this.#replicas())
    } catch (error) {
      this.#logger.warn('LMQ7004: Cannot read the StatefulSet', { reason: reasonOf(error) })
      return true
    }
  }

  async #reconcile(): Promise<void> {
    const clock = this.#clock
    if (!this.#broker.admission.acceptsWrites()) {
      this.#dueMs = 0
      this.#isLabelled = false
      this.#broker.registration.advertiseLeaderAddress(true)
    } else if (clock.monotonicMs() >= this.#dueMs) {
      try {
        await this.#reconcileAsLeader()
        this.#failure.reset()
        this.#dueMs = clock.monotonicMs() + REPEAT_MS
      } catch (error) {
        const reason = reasonOf(error)
        if (this.#failure.hasChanged(reason))
          this.#logger.warn('LMQ7005: Cannot reconcile the pods with the group, retrying', {
            reason
          })
        this.#dueMs = clock.monotonicMs() + RETRY_MS
      }
    }
  }

  async #reconcileAsLeader(): Promise<void> {
    const response = await handleProbe(this.#broker, '/leader')
    // A leader that was partitioned or paused may not know yet that it was replaced.
    if (response?.status !== 200) throw new Error('a majority has not confirmed this leader yet')
    const clock = this.#clock
    const advertiseOwnAddress = (): void => {
      if (!this.#isLabelled) this.#broker.registration.advertiseLeaderAddress(false)
    }
    // A call to a partitioned API server does not fail fast: it times out.
    const timer = clock.after(LABEL_WAIT_MS, advertiseOwnAddress)
    try {
      await this.#moveLabel()
    } catch (error) {
      advertiseOwnAddress()
      throw error
    } finally {
      timer.cancel()
    }
    // In the round after the label has moved, the Service has had time to follow it.
    if (this.#isLabelled) this.#broker.registration.advertiseLeaderAddress(true)
    this.#isLabelled = true
    await this.#removeDeleted(await this.#replicas())
  }

  async #moveLabel(): Promise<void> {
    const { name, statefulSet } = this.#pod
    const selector = encodeURIComponent(`${LEADER_LABEL}=${statefulSet}`)
    const pods = await this.#api.find<{ items: { metadata: { name: string } }[] }>(
      `pods?labelSelector=${selector}`
    )
    const labelled = pods?.items.map(({ metadata }) => metadata.name) ?? []
    if (!labelled.includes(name)) await this.#label(name, statefulSet)
    for (const other of labelled) if (other !== name) await this.#label(other, null)
  }

  /** Sets the label of a pod, or removes it if `value` is null. */
  async #label(pod: string, value: string | null): Promise<void> {
    await this.#api.patch(`pods/${pod}`, { metadata: { labels: { [LEADER_LABEL]: value } } })
  }

  /**
   * Removes a member whose pod terminated without leaving the group, for example because its
   * machine died.
   */
  async #removeDeleted(replicas: number): Promise<void> {
    const { raft } = this.#broker.store
    const deleted = raft.status().members.find(({ id, active }) => {
      const ordinal = /^n(\d+)$/.exec(id)?.[1]
      return !active && ordinal !== undefined && !isDesired(Number(ordinal), replicas)
    })
    if (deleted === undefined) return
    const { refusal, text } = await raft.changeMembership({ op: 'remove', id: deleted.id })
    if (refusal !== null) throw new Error(text)
    this.#logger.info('Member removed: its StatefulSet has fewer pods', {
      id: deleted.id,
      replicas
    })
  }

  /** Returns 0, as for a paused set, while the set is being replaced or after it was deleted. */
  async #replicas(): Promise<number> {
    const resource = `statefulsets/${this.#pod.statefulSet}`
    return (await this.#api.find<{ spec: { replicas: number } }>(resource))?.spec.replicas ?? 0
  }
}

/** Returns whether the pod stays a member. A set scaled to zero is paused, and all members stay. */
function isDesired(ordinal: number, replicas: number): boolean {
  return replicas === 0 || ordinal < replicas
}

function podOf(name: string): Pod {
  const match = /^(.+)-(\d+)$/.exec(name)
  if (match === null) throw new Error(`followStatefulSet: ${name} is not a pod of a StatefulSet`)
  return { name, statefulSet: match[1]!, ordinal: Number(match[2]) }
}
