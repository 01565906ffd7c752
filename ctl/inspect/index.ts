/** The part of quoratectl that the web console uses: views of a cluster, with their errors and text formats. */
export { escapeMultiline, oneLine } from '#common/control-characters.js';
export { clientNameIn, shortClientName } from '#common/client-name.js';
export { formatId } from '#common/format.js';
export { queueKeys } from '#common/recipes/queue.js';
export { formatDuration } from '../core/duration.js';
export type { Exit } from '../core/exit.js';
export { Failure, toFailure, ignore, usageError } from '../core/failure.js';
export { wholeNumber } from '../core/options.js';
export {
  encodeName,
  formatBytes,
  formatSize,
  jsonText,
  pluralize,
  tryDecodeUtf8,
} from '../output/text.js';
export type { ClusterAccess } from './cluster.js';
export { type Deadlock, deadlockText, findDeadlocks } from './deadlocks.js';
export { appliedOf, type ClusterView, isReachable, leaderOf, type MemberView, roleOf } from './doctor/cluster-view.js';
export { clusterFindings } from './doctor/clusters.js';
export { collectClusterView } from './doctor/collect.js';
export { runChecks, summarizeMembers } from './doctor/conclusion.js';
export type { Finding, Subject } from './doctor/finding.js';
export { collectedMembers, SILENCE_MS } from './doctor/relay.js';
export { eventGaps, eventText, type MergedEvent, mergeEvents } from './events.js';
export { type FeedInfo, feeds, feedStateText } from './feeds.js';
export {
  ageText,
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
} from './grants.js';
export { findJob, jobIdOfKey, type JobInfo, payloadText, queueOf, readJobSource } from './jobs.js';
export { type Change, readHistory } from './key-history.js';
export { listDir } from './key-tree.js';
export { type Group, readUsage, shareText, type Size } from './key-usage.js';
export { type Entry, readRange } from './keys.js';
export { parseLeaseId } from './leases.js';
export { findMember } from './members.js';
export { partitionSets, rangesText } from './partitions.js';
export { cancelGroup, type GroupInfo, readGroup } from './queue-groups.js';
export {
  type QueueScheduleInfo,
  NO_CONSUMER_TEXT,
  readQueueSchedules,
  removeQueueSchedule,
  triggerQueueSchedule,
} from './queue-schedules.js';
export {
  type DeadLetterRepair,
  type QueueDetails,
  type QueueInfo,
  queues,
  readDeadLetters,
  readQueueDetails,
  repairDeadLetters,
} from './queues.js';
export { prefixRange, singleKey } from './ranges.js';
export { listRecipe, type Recipe, type Scope, splitRecipeName, withRecipe } from './recipes.js';
export {
  displayedState,
  isUnattended,
  type ListedSchedule,
  openSchedule,
  pendingText,
  readCurrentRun,
  readSchedulePage,
  timingText,
} from './schedules.js';
export { type ServiceInfo, services } from './services.js';
export { failuresText, readFailingElections } from './stuck.js';
export { ITEM_STATES } from '#common/recipes/item-state.js';
export { FAILURES, OWNERS } from '#common/recipes/sets.js';
export { keyOfItemId, workSetPrefix } from '#common/recipes/work-sets.js';
export { type ItemPage, readItemPage } from './work-set-page.js';
export {
  type ItemInfo,
  type WorkSetDetails,
  type WorkSetWorker,
  shownKey,
  waitText,
  workSetDetails,
  workSets,
} from './work-sets.js';
