/** The part of quoratectl that the web console uses: views of a cluster, with their errors and text formats. */
export { escapeMultiline, oneLine } from '../../common/control-characters.ts';
export { clientNameIn, shortClientName } from '../../common/client-name.ts';
export { formatId } from '../../common/format.ts';
export { queueKeys } from '../../common/recipes/queue.ts';
export { formatDuration } from '../core/duration.ts';
export type { Exit } from '../core/exit.ts';
export { Failure, toFailure, ignore, usageError } from '../core/failure.ts';
export { wholeNumber } from '../core/options.ts';
export {
  encodeName,
  formatBytes,
  formatSize,
  jsonText,
  pluralize,
  tryDecodeUtf8,
} from '../output/text.ts';
export type { ClusterAccess } from './cluster.ts';
export { type Deadlock, deadlockText, findDeadlocks } from './deadlocks.ts';
export { appliedOf, type ClusterView, isReachable, leaderOf, type MemberView, roleOf } from './doctor/cluster-view.ts';
export { clusterFindings } from './doctor/clusters.ts';
export { collectClusterView } from './doctor/collect.ts';
export { runChecks, summarizeMembers } from './doctor/conclusion.ts';
export type { Finding, Subject } from './doctor/finding.ts';
export { collectedMembers, SILENCE_MS } from './doctor/relay.ts';
export { eventGaps, eventText, isLeaderFailure, type MergedEvent, mergeEvents } from './events.ts';
export { absentConsumerText, type FeedInfo, feeds, feedStateText } from './feeds.ts';
export {
  ageText,
  delayLeftText,
  describeClient,
  hasLease,
  isExpiring,
  isListed,
  lockKinds,
  type Queue,
  type QueueEntry,
  remainingText,
  readContendedQueues,
  readGrantPage,
  splitFullName,
} from './grants.ts';
export { findJob, jobIdOfKey, type JobInfo, payloadText, queueOf, readJobSource } from './jobs.ts';
export { type Change, readHistory } from './key-history.ts';
export { listDir } from './key-tree.ts';
export { type Group, readUsage, shareText, type Size } from './key-usage.ts';
export { type Entry, readRange } from './keys.ts';
export { parseLeaseId } from './leases.ts';
export { findMember } from './members.ts';
export { pageOf, pageStart } from './pages.ts';
export { partitionSets, rangesText } from './partitions.ts';
export { cancelGroup, countJobs, type GroupInfo, readGroup } from './queue-groups.ts';
export {
  type QueueScheduleInfo,
  NO_CONSUMER_TEXT,
  readQueueSchedules,
  removeQueueSchedule,
  triggerQueueSchedule,
} from './queue-schedules.ts';
export {
  type DeadLetterRepair,
  type QueueDetails,
  type QueueInfo,
  queues,
  queuesWithRevision,
  readDeadLetters,
  readQueueDetails,
  REPAIRABLE,
  repairDeadLetters,
} from './queues.ts';
export { prefixRange, singleKey } from './ranges.ts';
export { listRecipe, type Recipe, type Scope, splitRecipeName, withRecipe } from './recipes.ts';
export {
  displayedState,
  isUnattended,
  type ListedSchedule,
  openSchedule,
  pendingText,
  readCurrentRun,
  readSchedulePage,
  timingText,
} from './schedules.ts';
export { type ServiceInfo, services } from './services.ts';
export { failuresText, readFailingElections } from './stuck.ts';
export { ITEM_STATES } from '../../common/recipes/item-state.ts';
export { FAILURES, OWNERS } from '../../common/recipes/sets.ts';
export { keyOfItemId, workSetPrefix } from '../../common/recipes/work-sets.ts';
export { type ItemPage, readItemPage } from './work-set-page.ts';
export {
  type ItemInfo,
  type WorkSetDetails,
  type WorkSetWorker,
  shownKey,
  waitText,
  workSetDetails,
  workSets,
} from './work-sets.ts';
