import { ConditionLog } from './admin/conditions/index.ts'
import type { AdminContext } from './admin/context.ts'
import { brokerMetrics, OverviewService } from './admin/metrics/index.ts'
import { pinnedLastValues, RelocationService } from './admin/relocation/index.ts'
import { adminHandlers, adminMetadata } from './admin/requests/index.ts'
import { nameServerQueries } from './admin/requests/nameServerQueries.ts'
import { removeTopic } from './admin/requests/topics.ts'
import { Aborts, trackingHandlers } from './admin/tracking/index.ts'
import type { ClusterContext } from './cluster/context.ts'
import type { FastPaths } from './cluster/member.ts'
import { PullPath } from './consume/pull/index.ts'
import { EarlierDeadLetters } from './core/earlierDeadLetters.ts'
import { type Feature, requests } from './core/feature.ts'
import type { CoreBroker } from './coreBroker.ts'
import { AccountsLease } from './features/access/accounts/accountsLease.ts'
import type { BrokerAudit } from './features/access/accounts/audit/index.ts'
import { backupSecrets } from './features/access/accounts/backups/index.ts'
import type { SecurityContext } from './features/access/accounts/context.ts'
import {
  KeyActivation,
  secretRenewals,
  secretsStatus
} from './features/access/accounts/rotation/index.ts'
import { forwardRejection, steeredSends } from './features/access/accounts/steering.ts'
import { namespaces } from './features/access/namespaces/index.ts'
import { type Quotas, quotas } from './features/access/quotas/index.ts'
import type { SharesMetadata } from './features/cluster/clusterMetadata/index.ts'
import { divertedSends } from './features/cluster/forwarding/divertedSends.ts'
import { expectedServers } from './features/cluster/servers/index.ts'
import { SlaveAckWaiter } from './features/cluster/slaves/index.ts'
import { assignmentHandlers, requestModeKind } from './features/consuming/assignment/index.ts'
import { addedTopics, keptBacklogs, RejectedSends } from './features/consuming/backlogs/index.ts'
import { CancelService } from './features/consuming/cancel/index.ts'
import { SharedPulls } from './features/consuming/changedFilters/sharedPulls.ts'
import { skippedMessageHandlers } from './features/consuming/changedFilters/skippedMessages.ts'
import { CompletionService } from './features/consuming/completion/index.ts'
import { consumption } from './features/consuming/consumption/index.ts'
import type { LightUse } from './features/consuming/delivery/context.ts'
import { DeliveryModes, GroupFilters, PopService } from './features/consuming/delivery/index.ts'
import { PullMode } from './features/consuming/delivery/pullMode.ts'
import { FailedMessages } from './features/consuming/failed/index.ts'
import { FollowerReads } from './features/consuming/followerReads/followerReads.ts'
import { FormerLeases } from './features/consuming/formerLeases/formerLeases.ts'
import { gatewayHandlers } from './features/consuming/gateways/index.ts'
import { KeyedMode } from './features/consuming/keyed/index.ts'
import { LiteService } from './features/consuming/lite/index.ts'
import { ConcurrentMode, OrderedMode, pinnedPops } from './features/consuming/pop/index.ts'
import { proxyClients } from './features/consuming/proxyClients/index.ts'
import {
  consumerSendBack,
  RepeatedRequests,
  resendMessage
} from './features/consuming/retry/index.ts'
import { sqlFilters } from './features/consuming/sqlFilter/index.ts'
import {
  PermitService,
  ReportService,
  SlotService,
  WorkerMode
} from './features/consuming/workers/index.ts'
import { drain } from './features/scaling/drain/index.ts'
import {
  clusterSettings,
  MetadataExchange,
  metadataExchange
} from './features/scaling/metadataExchange/index.ts'
import { Placements, topicPlacements } from './features/scaling/metadataExchange/placements.ts'
import { staticTopics } from './features/scaling/staticTopics/feature.ts'
import { CompactedSends } from './features/sending/compaction/compaction.ts'
import { RecurringJobs } from './features/sending/cron/index.ts'
import { JobSends } from './features/sending/deduplication/sendJob.ts'
import { delayedMessages } from './features/sending/delays/index.ts'
import { prioritySends } from './features/sending/priorities/priorities.ts'
import { replyHandlers } from './features/sending/reply/index.ts'
import { RepeatedSends } from './features/sending/sendIds/repeatedSends.ts'
import { TimerService, timedMessages } from './features/sending/timers/index.ts'
import { transactions } from './features/sending/transactions/index.ts'
import { SendPath } from './produce/send/index.ts'
import type { SendFeature } from './produce/stages.ts'

/** The broker as a migration sees it, which copies accounts too. */
export type MigrationContext = ClusterContext & SecurityContext

type Whole = CoreBroker &
  AdminContext & {
    readonly memberSecrets: Feature
    readonly slaves: Feature
    readonly migrating: Feature
    readonly audit: BrokerAudit
    readonly quotas: Quotas
  }

/** The features of one broker, and the parts of them that its shared services need. */
export interface Features {
  /** In the order in which they start, lead and stop. */
  readonly all: readonly SendFeature<Whole>[]
  readonly sends: SendPath
  readonly fastPaths: FastPaths
  readonly lite: LightUse
  readonly modes: DeliveryModes
  /** Returns whether a pop of the group is running. */
  isPopping(group: string): boolean
  /** Returns whether sends wait for a slave, and there is none. */
  lacksSlave(): boolean
}

/** Creates all features. A new one takes one line in `all`. */
export function createFeatures(broker: Whole, fail: (reason: string) => void): Features {
  const { secrets, access } = broker
  const sends = new SendPath(broker)
  const copies = SlaveAckWaiter.of(broker)
  const rejected = new RejectedSends(broker, sends.validator.stages)
  const jobs = new JobSends(broker, sends, copies, rejected)
  const pulls = new PullPath(broker)
  const timers = new TimerService(broker)
  const pops = new PopService(broker)
  const { polls, gateways } = pops
  const concurrent = new ConcurrentMode(broker, polls)
  const keyed = new KeyedMode(broker, polls, concurrent)
  const lite = new LiteService(broker, polls)
  const reports = new ReportService(broker)
  const ordered = new OrderedMode(broker, polls, concurrent.checkPullRetries)
  const workers = new WorkerMode(broker, pops, concurrent)
  const modes = new DeliveryModes(broker, {
    lite: lite.mode,
    keyed,
    ordered,
    workers,
    pop: concurrent,
    pull: new PullMode(broker, reports)
  })
  const cancellations = new CancelService(broker, timers, jobs)
  const completions = new CompletionService(broker, sends)
  const all: (SendFeature<Whole> & SharesMetadata)[] = [
    ...broker.coreFeatures(sends, pulls, (term, listing) => {
      term.find(MetadataExchange)?.listed(listing)
      void term.find(Placements)?.reconciliation.run()
    }),
    new AccountsLease(broker),
    // Precedes the quotas, which also count the requests that it handles itself.
    broker.slaves,
    quotas(broker),
    { ...requests(assignmentHandlers(broker)), metadata: [requestModeKind(broker)] },
    // security
    namespaces(broker),
    { name: 'accounts', start: () => access?.start(secrets), stop: () => access?.stop() },
    {
      initialize: () =>
        broker.auth.ensureInitialUsers(name =>
          broker.audit.recordOwn('CREATE_INITIAL_USER', `User:${name}`)
        )
    },
    broker.audit.feature,
    new KeyActivation(broker, fail),
    broker.memberSecrets,
    secretRenewals(broker),
    secretsStatus(broker),
    nameServerQueries(broker),
    backupSecrets(broker),
    // cluster
    metadataExchange(broker),
    clusterSettings(broker),
    topicPlacements(broker, (term, topic, address) =>
      removeTopic(term, topic, { address }, broker)
    ),
    expectedServers(broker),
    broker.sites,
    broker.migrating,
    // produce
    new RepeatedSends(broker, sends),
    copies ?? {},
    {
      name: 'forwarding',
      send: divertedSends(broker, sends.validator, send =>
        forwardRejection(sends.validator.properties, send, broker.gate)
      )
    },
    { send: steeredSends(broker.gate) },
    rejected,
    { send: new CompactedSends(broker) },
    // Precedes the stages that record a message's queue in its properties.
    { send: prioritySends },
    { ...requests(jobs.handler), send: jobs.send },
    requests(replyHandlers(sends, broker.limits, broker.platform.memory)),
    transactions(broker, stored => cancellations.hide(stored)),
    { lead: term => void term.hold(new FailedMessages(broker, term, sends.validator)) },
    // schedule
    delayedMessages(broker),
    timedMessages(broker, timers),
    new RecurringJobs(broker, sends.validator),
    cancellations,
    // consume
    consumption(broker, (group, topics) =>
      broker.term.find(GroupFilters)?.subscribed(group, topics)
    ),
    new FollowerReads(broker),
    new SharedPulls(broker),
    requests(skippedMessageHandlers()),
    sqlFilters(broker.filters),
    staticTopics(broker, sends.validator),
    { lead: term => void term.hold(new FormerLeases(broker)) },
    pops,
    concurrent,
    workers,
    keyed,
    lite,
    requests({ ...consumerSendBack, ...resendMessage }),
    { lead: term => void term.hold(new RepeatedRequests(broker.platform.clock)) },
    { lead: term => void term.hold(new EarlierDeadLetters(broker.store)) },
    { pinned: pinnedPops(broker) },
    completions,
    new PermitService(broker),
    new SlotService(broker),
    reports,
    proxyClients(broker),
    requests(
      gatewayHandlers(broker, sends, { gateways, acknowledgements: concurrent.acknowledgements })
    ),
    // admin
    { ...requests(adminHandlers), metadata: adminMetadata(broker) },
    requests(trackingHandlers(pops, reports)),
    new Aborts(broker),
    { pinned: pinnedLastValues(broker) },
    keptBacklogs(broker),
    new RelocationService(broker, () => all.flatMap(({ pinned }) => pinned ?? [])),
    addedTopics(broker),
    ...drain(broker, timers, completions),
    broker.listedMembers,
    new ConditionLog(broker),
    brokerMetrics(broker),
    new OverviewService(broker)
  ]
  for (const kind of all.flatMap(({ metadata = [] }) => metadata))
    broker.clusterMetadata.kinds.set(kind.name, kind)
  return {
    all,
    sends,
    fastPaths: { send: sends.takeFrame, job: jobs.takeFrame, pull: pulls.takeFrame },
    lite,
    modes,
    isPopping: group => pops.isServing(group),
    lacksSlave: () => copies?.lacksSlave === true
  }
}
