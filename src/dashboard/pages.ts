import { ACL_ACTIONS } from './acl/aclActions.ts'
import { ACL_PAGE } from './acl/aclPages.ts'
import type { Action } from './action.ts'
import { AUDIT_PAGES } from './auditPage.ts'
import { PRODUCER_PAGE } from './clients/producers.ts'
import { BROKER_PAGE } from './cluster/brokerPage.ts'
import { CLUSTER_ACTIONS } from './cluster/clusterActions.ts'
import { CLUSTER_PAGE } from './cluster/clusterPage.ts'
import { DEAD_LETTER_ACTIONS } from './deadLetters/deadLetterActions.ts'
import { DEAD_LETTER_PAGES } from './deadLetters/deadLetterPages.ts'
import { GROUP_ACTIONS } from './groups/groupActions.ts'
import { GROUP_PAGES } from './groups/groupPages.ts'
import { GROUP_JOB_PAGE } from './groups/jobsPage.ts'
import { KEY_ACTIONS, KEY_PAGE } from './groups/keys.ts'
import { CHART_PAGE, HISTORY } from './history/charts.ts'
import { JOB_QUEUE_PAGE } from './jobs/jobQueues.ts'
import { JOB_PAGE, removeRepeatingJob } from './jobs/jobs.ts'
import { DELAYED_PAGE } from './messages/delayedPage.ts'
import { FIND_PAGE } from './messages/find.ts'
import { consumeMessage } from './messages/messageActions.ts'
import { MESSAGE_PAGES } from './messages/messagePages.ts'
import { REMEDY_ACTIONS } from './messages/remedyActions.ts'
import { NAME_SERVER_ACTIONS, NAME_SERVER_PAGE } from './nameServers/nameServers.ts'
import type { Data, Page } from './page.ts'
import { changeQuotas } from './quotas/quotaActions.ts'
import { QUOTA_PAGE } from './quotas/quotaPages.ts'
import { SCHEMA_ACTIONS } from './schemas/schemaActions.ts'
import { TAIL_PAGE } from './tail/tail.ts'
import { TOPIC_ACTIONS } from './topics/topicActions.ts'
import { TOPIC_PAGES } from './topics/topicPages.ts'
import { TRACE_PAGE } from './traces/tracePages.ts'
import { importFile } from './transfer/transferActions.ts'
import { TRANSFER_PAGE } from './transfer/transferPage.ts'
import type { MenuItem } from './views/frame.ts'

export const PAGES: readonly Page[] = [
  CLUSTER_PAGE,
  BROKER_PAGE,
  CHART_PAGE,
  ...TOPIC_PAGES,
  ...GROUP_PAGES,
  GROUP_JOB_PAGE,
  KEY_PAGE,
  // Must precede the message pages, because its path also matches that of a message.
  TAIL_PAGE,
  ...MESSAGE_PAGES,
  FIND_PAGE,
  DELAYED_PAGE,
  ...DEAD_LETTER_PAGES,
  JOB_QUEUE_PAGE,
  JOB_PAGE,
  TRACE_PAGE,
  PRODUCER_PAGE,
  ACL_PAGE,
  QUOTA_PAGE,
  TRANSFER_PAGE,
  NAME_SERVER_PAGE,
  ...AUDIT_PAGES
]

/** The JSON endpoints of the API: the data of each page, and data without a page. */
export const DATA: readonly Data[] = [...PAGES, HISTORY]

export const ACTIONS: readonly Action[] = [
  ...TOPIC_ACTIONS,
  ...SCHEMA_ACTIONS,
  ...GROUP_ACTIONS,
  ...KEY_ACTIONS,
  consumeMessage,
  ...REMEDY_ACTIONS,
  ...DEAD_LETTER_ACTIONS,
  removeRepeatingJob,
  ...CLUSTER_ACTIONS,
  ...NAME_SERVER_ACTIONS,
  ...ACL_ACTIONS,
  changeQuotas,
  importFile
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
