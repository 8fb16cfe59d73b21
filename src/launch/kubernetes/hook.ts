import type { CommandContext } from '../../admin/index.ts'
import { LogOnce, pause, reasonOf } from '../../platform/index.ts'
import type { KubernetesApi } from './api.ts'

const POLL_MS = 1_000

/** An entry of a StatefulSet's `volumeClaimTemplates`. */
export interface ClaimTemplate {
  readonly metadata: {
    readonly name: string
    readonly labels?: Readonly<Record<string, string>>
    readonly annotations?: Readonly<Record<string, string>>
  }
  readonly spec: {
    readonly storageClassName?: string
    readonly resources: { readonly requests: { readonly storage: string } }
  }
}

/** A StatefulSet or Deployment whose number of pods the chart sets. */
export interface DesiredWorkload {
  readonly name: string
  readonly replicas: number
}

/** The desired state of a StatefulSet. */
export interface DesiredSet extends DesiredWorkload {
  /** Whether a pod with an empty volume replicates its data from the other pods. */
  readonly isReplicated?: boolean
  readonly claim: ClaimTemplate
}

/** A broker group. Its StatefulSet and its leader's Service have its `name`. */
export interface DesiredGroup {
  readonly name: string
  readonly members: number
  /** `host:port` of the leader's Service. */
  readonly address: string
  /** Whether a new group receives the topics of the cluster's other groups. */
  readonly spreads: boolean
  /** Whether it is drained, so that a later release may remove it. */
  readonly drains?: boolean
}

export interface DesiredTopic {
  readonly name: string
  readonly queues?: number
  readonly static?: boolean
  readonly attributes?: Readonly<Record<string, string>>
}

export interface DesiredUser {
  readonly name: string
  readonly super?: boolean
  readonly policies?: readonly {
    readonly resources: readonly string[]
    readonly actions: string[]
    readonly decision?: string
    readonly sourceIps?: string[]
  }[]
}

/** A certificate that the chart issues, with an authority of its own. */
export interface DesiredCertificate {
  readonly secret: string
  /** Part of the names of the certificate and its authority. */
  readonly purpose: string
  /** Names and addresses of the servers. Members need none. */
  readonly hosts?: readonly string[]
}

/** The requirements that the new pods have for other pods and for clients. */
export interface Protection {
  readonly accounts: boolean
  readonly requiresRaftSecret: boolean
  /** Whether servers connect to each other with TLS. */
  readonly usesTls: boolean
  readonly verifiesTls: boolean
  readonly requiresMemberTls: boolean
  /** Whether there is a network policy, and the values do not name its clients. */
  readonly guessesClients: boolean
}

/** The state that the chart's values describe, written by `ledgermq.plan` of its templates. */
export interface Plan {
  /** Label selector of the release's objects. */
  readonly selector: string
  /** Secret that gets random passwords if it is missing; empty for none. */
  readonly credentials: string
  readonly certificates: readonly DesiredCertificate[]
  readonly protection: Protection
  /** Longest wait for ready pods before an upgrade, s; 0 skips it. */
  readonly healthySeconds: number
  /** Longest wait for any other step, s. */
  readonly timeoutSeconds: number
  readonly sets: readonly DesiredSet[]
  /** Those without an autoscaler. */
  readonly deployments: readonly DesiredWorkload[]
  readonly groups: readonly DesiredGroup[]
  readonly topics: readonly DesiredTopic[]
  /** Their passwords are in the variables PASSWORD_0, PASSWORD_1 … */
  readonly users: readonly DesiredUser[]
}

/** A running hook of the chart. */
export interface Hook {
  readonly context: CommandContext
  readonly api: KubernetesApi
  readonly plan: Plan
}

/**
 * Waits until `blocker` resolves to null, and prints each new blocker. A failed call counts as one.
 * Rejects with the last blocker after `seconds`.
 */
export async function waitFor(
  { context }: Pick<Hook, 'context'>,
  seconds: number,
  blocker: () => Promise<string | null>
): Promise<void> {
  const { clock } = context.platform
  const untilMs = clock.monotonicMs() + seconds * 1000
  for (const progress = new LogOnce(); ; await pause(clock, POLL_MS)) {
    const text = await blocker().catch(reasonOf)
    if (text === null) return
    if (clock.monotonicMs() >= untilMs) throw new Error(`timed out after ${seconds} s: ${text}`)
    if (progress.hasChanged(text)) context.note('Waiting: %s%n', text)
  }
}
