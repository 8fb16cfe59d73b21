import { ACL_ACTIONS } from './acl/aclActions.ts'
import { ACL_PAGES } from './acl/aclPages.ts'
import type { Action } from './action.ts'
import { AUDIT_PAGES } from './auditPage.ts'
import { PRODUCER_PAGES } from './clients/producersPage.ts'
import { BROKER_PAGES } from './cluster/brokerPage.ts'
import { CLUSTER_ACTIONS } from './cluster/clusterActions.ts'
import { CLUSTER_PAGES } from './cluster/clusterPage.ts'
import { DEAD_LETTER_ACTIONS } from './deadLetters/deadLetterActions.ts'
import { DEAD_LETTER_FILE, DEAD_LETTER_PAGES } from './deadLetters/deadLetterPages.ts'
import { GROUP_ACTIONS } from './groups/groupActions.ts'
import { GROUP_PAGES } from './groups/groupPages.ts'
import { GROUP_JOB_PAGES } from './groups/jobsPage.ts'
import { KEY_ACTIONS, KEY_PAGES } from './groups/keys.ts'
import { CHART_PAGES, HISTORY } from './history/chartPages.ts'
import { JOB_QUEUE_PAGES } from './jobs/jobQueues.ts'
import { JOB_ACTIONS, JOB_PAGES } from './jobs/jobs.ts'
import { DELAYED_PAGES } from './messages/delayedPage.ts'
import { FIND_PAGES } from './messages/find.ts'
import { MESSAGE_ACTIONS } from './messages/messageActions.ts'
import { MESSAGE_PAGES } from './messages/messagePages.ts'
import { REMEDY_ACTIONS } from './messages/remedyActions.ts'
import { NAME_SERVER_ACTIONS, NAME_SERVER_PAGES } from './nameServers/nameServers.ts'
import type { Data, Download, Page } from './page.ts'
import { QUOTA_ACTIONS } from './quotas/quotaActions.ts'
import { QUOTA_PAGES } from './quotas/quotaPages.ts'
import { SCHEMA_ACTIONS } from './schemas/schemaActions.ts'
import { TAIL_PAGES } from './tail/tailPage.ts'
import { TOPIC_ACTIONS } from './topics/topicActions.ts'
import { TOPIC_PAGES } from './topics/topicPages.ts'
import { TRACE_PAGES } from './traces/tracePages.ts'
import { TRANSFER_ACTIONS } from './transfer/transferActions.ts'
import { TRANSFER_PAGES } from './transfer/transferPage.ts'
import type { MenuItem } from './views/frame.ts'

export const PAGES: readonly Page[] = [
  ...CLUSTER_PAGES,
  ...BROKER_PAGES,
  ...CHART_PAGES,
  ...TOPIC_PAGES,
  ...GROUP_PAGES,
  ...GROUP_JOB_PAGES,
  ...KEY_PAGES,
  // Must precede the message pages, because its path also matches that of a message.
  ...TAIL_PAGES,
  ...MESSAGE_PAGES,
  ...FIND_PAGES,
  ...DELAYED_PAGES,
  ...DEAD_LETTER_PAGES,
  ...JOB_QUEUE_PAGES,
  ...JOB_PAGES,
  ...TRACE_PAGES,
  ...PRODUCER_PAGES,
  ...ACL_PAGES,
  ...QUOTA_PAGES,
  ...TRANSFER_PAGES,
  ...NAME_SERVER_PAGES,
  ...AUDIT_PAGES
]

/** Data without a page. */
export const MORE_DATA: readonly Data[] = [HISTORY]

export const DOWNLOADS: readonly Download[] = [DEAD_LETTER_FILE]

export const ACTIONS: readonly Action[] = [
  ...TOPIC_ACTIONS,
  ...SCHEMA_ACTIONS,
  ...GROUP_ACTIONS,
  ...KEY_ACTIONS,
  ...MESSAGE_ACTIONS,
  ...REMEDY_ACTIONS,
  ...DEAD_LETTER_ACTIONS,
  ...JOB_ACTIONS,
  ...CLUSTER_ACTIONS,
  ...NAME_SERVER_ACTIONS,
  ...ACL_ACTIONS,
  ...QUOTA_ACTIONS,
  ...TRANSFER_ACTIONS
]

export const MENU: readonly MenuItem[] = [
  { path: '/', text: 'Cluster' },
  { path: '/charts', text: 'Charts' },
  { path: '/topics', text: 'Topics' },
  { path: '/groups', text: 'Consumer groups' },
  { path: '/job-queues', text: 'Jobs' },
  { path: '/jobs', text: 'Recurring jobs' },
  { path: '/messages', text: 'Messages' },
  { path: '/delayed', text: 'Delayed messages' },
  { path: '/dead-letters', text: 'Dead letters' },
  { path: '/traces', text: 'Trace' },
  { path: '/producers', text: 'Producers' },
  { path: '/acl', text: 'Access control' },
  { path: '/quotas', text: 'Quotas' },
  { path: '/transfer', text: 'Export and import' },
  { path: '/name-servers', text: 'Name servers' },
  { path: '/audit', text: 'Audit log' }
]
