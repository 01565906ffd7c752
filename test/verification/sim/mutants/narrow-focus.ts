/**
 * Foci for mutants that few runs expose. They are derived from the code, and only steer the search. Each should match
 * at least one seed in 3,000.
 */
import { drawLeaseCheckpointMs } from '../plan/draw-lease-checkpoint.ts';
import { hasRequestPauses, REQUEST_PAUSE_SEEDS } from '../plan/draw-request-pauses.ts';
import { drawSessionTtlMs } from '../plan/draw-session-ttl.ts';
import { hasSnapshotReplay, SNAPSHOT_REPLAY_SEEDS } from '../plan/draw-snapshot-replay.ts';
import { WATCH_PARTS_SEEDS } from '../plan/draw-watch-limits.ts';
import * as is from './conditions.ts';
import { CRON, DISK_LOSS, type Focus, GRANTS, LEASES, RELEASE_OPS, SDK_GRANTS, SESSIONS, WATCHES } from './focus.ts';

function narrow(focus: Focus, ...conditions: is.Condition[]): Focus {
  return { ...focus, isNarrow: true, needs: (plan) => conditions.every((holds) => holds(plan)) };
}

/** Returns a function that narrows `focus` to runs with three voters, the cheapest cluster that survives a failure. */
function within(focus: Focus, ...shared: is.Condition[]): (...conditions: is.Condition[]) => Focus {
  return (...conditions) => narrow(focus, ({ voters }) => voters === 3, ...shared, ...conditions);
}

// Replication. These seeds have only key-value clients, and all have disk loss, so new members keep joining.

const WRITERS: Focus = { from: DISK_LOSS.from };
const writers = within(WRITERS);
const busyWriters = within(WRITERS, ({ faults }) => (faults.diskLoss ?? 0) < 0.5, is.busy);
/** The clients keep sending requests to a member that does not respond. */
const impatient = is.kvMix((mix) => mix.timeoutMs.includes(200) && mix.endlessPercent < 30);

/** With three voters, the first granted vote already wins the election. */
export const DUPLICATE_VOTES = narrow(
  WRITERS,
  ({ voters }) => voters === 5,
  is.strong('messageDuplication', 'leaderTransfer'),
);
/** A new member catches up slowly from the first log entry, so a periodic check sees it before its own entry. */
export const JOIN_THROUGH_LOG = writers(
  (plan) => plan.snapshotCount >= 200 && plan.appendBytesMax <= 2000,
  is.strong('diskLoss', 'messageDelay'),
);
export const LATE_READ_RESPONSES = busyWriters(is.strong('messageDelay'), ({ electionMs }) => electionMs <= 500);
export const ISOLATED_LEADER = busyWriters(is.strong('partitionSymmetric'), is.faultsUpTo(4), impatient);
/** A follower receives a snapshot again after it has applied later entries. */
export const REPLAYED_SNAPSHOTS = within({ from: SNAPSHOT_REPLAY_SEEDS.from })(hasSnapshotReplay, is.shortLog, is.busy);
/** Other faults are rare, because a leader change would restart the transfer. */
export const FAILED_SNAPSHOTS = writers(is.strong('snapshotCut', 'diskLoss'), is.shortLog, is.faultsUpTo(3));
export const SLOW_SNAPSHOTS = writers(is.strong('snapshotCut', 'messageLoss'), is.shortLog, is.busy);
/** A follower resends an uncommitted proposal to a leader that has restarted. */
export const RESENT_FORWARDS = busyWriters(is.strong('messageLoss', 'diskLatency', 'crash'));
export const CRASHES = busyWriters(is.strong('crash', 'crashAll'));
export const FAILED_SYNCS = busyWriters(is.strong('diskSyncError', 'crash'));
/** Logs are trimmed often, so a member that was down needs a snapshot. */
export const SHORT_LOGS = busyWriters(is.strong('crash'), is.shortLog);
/** A follower that catches up from the log receives entries that are already committed. */
export const LAGGING_FOLLOWERS = busyWriters(is.strong('crash'), (plan) => plan.snapshotCount >= 200);

// Leases

const leases = within(
  LEASES,
  ({ leaseClients }) => leaseClients > 1,
  is.leaseMix((mix) => mix.thinkMs <= 600 && mix.leasesMax >= 8),
);
const renewals = is.leaseMix(({ actions }) => is.weightOf(actions, 'renew') >= 4);

export const RENEWALS_AT_OLD_LEADER = leases(is.strong('partitionSymmetric'), is.faultsUpTo(4), renewals);
/** A slow disk keeps the expiry uncommitted while heartbeats still confirm leadership. */
export const RENEWALS_DURING_EXPIRY = leases(
  is.strong('diskLatency'),
  is.faultsUpTo(4),
  is.leaseMix(({ upkeeps }) => upkeeps.includes('edge')),
);
/** A slow disk keeps the first checkpoint after a renewal uncommitted until the next renewal arrives. */
export const RENEWALS_DURING_CHECKPOINT = leases(
  is.strong('diskLatency'),
  is.faultsUpTo(4),
  ({ seed }) => drawLeaseCheckpointMs(seed) <= 600,
  renewals,
);
/** Only a leadership transfer rejects an expiry. The transfer must fail, and the next one must not follow soon. */
export const FAILED_TRANSFERS = leases(
  ({ faults: { leaderTransfer = 0 } }) => leaderTransfer >= 0.1 && leaderTransfer <= 0.6,
  is.strong('messageLoss'),
  is.faultsUpTo(5),
);
/** A follower is paused while the leader's response is on its way, and the client outwaits the pause. */
export const PAUSED_RENEWALS = within({ ...LEASES, from: REQUEST_PAUSE_SEEDS.from })(
  hasRequestPauses,
  is.faultsUpTo(2),
  is.fastElections,
  is.leaseMix(({ timeoutMs }) => timeoutMs.includes(5000)),
);
export const REUSED_LEASE_IDS = leases(
  is.strong('diskLatency'),
  is.faultsUpTo(4),
  is.leaseMix(({ upkeeps }) => upkeeps.includes('anew') && upkeeps.length <= 3),
);

// Watches

const watches = within(WATCHES);
/** Few faults leave time for many events, and keep streams open. */
const calmWatches = within(WATCHES, is.faultsUpTo(2), is.busy);
const slowReaders = is.watchMix((mix) => mix.readMs === 200 && mix.streamOptions.window <= 4);
/** Streams that bypass gRPC queue their backlog in the member instead of in the transport. */
const directStreams = is.watchMix(({ wirePercent }) => wirePercent < 100);
const diskHistory = is.watchLimits((limits) => limits.recentRevisionsMax <= 10 || limits.recentBytesMax <= 1000);
const smallStreams = is.watchLimits((limits) => limits.streamBatchesMax <= 4 || limits.streamBytesMax <= 500);
const prevKvs = is.watchMix(({ prevKvPercent }) => prevKvPercent > 0);

/** Merging would hide the growth of the queue. */
export const UNMERGED_BACKLOG = calmWatches(
  slowReaders,
  directStreams,
  is.watchLimits(
    (limits) => limits.streamBatchesMax <= 20 && (limits.mergedEventsMax <= 4 || limits.mergedBytesMax <= 300),
  ),
);
export const MERGED_BACKLOG = calmWatches(
  slowReaders,
  directStreams,
  is.watchMix((mix) => mix.thinkMs <= 1000 && is.weightOf(mix.acts, 'askProgress') > 0),
  is.watchLimits((limits) => limits.mergedEventsMax > 20 && limits.mergedBytesMax > 3000),
);
/** Only the sweep action writes a key twice in one transaction. */
export const SWEEPS = calmWatches(
  prevKvs,
  is.kvMix(({ actions }) => is.weightOf(actions, 'sweep') > 0),
);
export const REVISION_PARTS: Focus = {
  ...calmWatches(
    diskHistory,
    is.watchLimits(({ revisionBytesMax }) => revisionBytesMax === 500),
  ),
  from: WATCH_PARTS_SEEDS.from,
};
export const FRAGMENTS = calmWatches(
  is.watchMix((mix) => mix.fragmentPercent > 0 && mix.wirePercent > 0 && mix.streamOptions.fragmentBytes === 120),
);
/** The watchers of a full stream are behind, so new events do not wake the call. */
export const BLOCKED_CALLS = calmWatches(
  smallStreams,
  is.watchMix((mix) => mix.wirePercent === 100 && mix.readMs > 0 && mix.streamOptions.writesMax === 1),
);
export const MIXED_PREV_KV = calmWatches(
  diskHistory,
  is.watchMix((mix) => mix.prevKvPercent === 50 && mix.watchersMax >= 3 && mix.thinkMs <= 1000),
);
/** A restart or a snapshot would drop a leaked pin before the final check. */
export const COMPACTED_HISTORY = calmWatches(is.faultsUpTo(0.5), is.compactions, diskHistory);
/** Slow reads keep every watcher of the member behind. Any other watcher would wake them all. */
export const SNAPSHOT_WHILE_BEHIND = watches(
  is.strong('diskReadReorder', 'partitionSymmetric'),
  is.shortLog,
  is.busy,
  is.watchLimits(({ sliceRevisionsMax }) => sliceRevisionsMax <= 8),
);
export const SNAPSHOT_WITH_CACHE = watches(
  is.strong('partitionSymmetric'),
  is.shortLog,
  smallStreams,
  is.watchLimits((limits) => limits.recentRevisionsMax > 60 && limits.recentBytesMax > 10_000),
);

// Sessions

const sessions = within(
  SESSIONS,
  is.sessionMix((mix) => mix.workers > 1 && mix.thinkMs <= 800 && !mix.hasFlood),
);

/** A write times out while an earlier write is still pending. */
export const OVERTAKING_TIMEOUTS = sessions(
  is.strong('messageLoss'),
  is.sessionMix((mix) => mix.workers === 4 && mix.timeoutMs.includes(150) && mix.timeoutMs.some((ms) => ms >= 5000)),
);
/** A paused client outlives its session and keeps its stream. */
export const EXPIRED_SESSIONS = sessions(
  is.strong('pause'),
  is.faultsUpTo(5),
  ({ seed }) => drawSessionTtlMs(seed) === 3000,
  is.sessionMix(({ lifeMs }) => lifeMs === Infinity),
);

// Grants

const grants = within(
  GRANTS,
  ({ grantClients }) => grantClients >= 3,
  is.grantMix(({ thinkMs }) => thinkMs <= 400),
);
const sharedLocks = is.grantMix((mix) => is.weightOf(mix.actions, 'share') >= 12 && mix.holdMs >= 300);

export const READERS_AND_WRITERS = grants(is.faultsUpTo(1.5), sharedLocks);
/** A restart reloads the holders in another order than the reference state has. */
export const READERS_AT_RESTART = grants(is.strong('gracefulStop'), is.faultsUpTo(4), sharedLocks);
/** All locks share one token counter, so a lock gets consecutive tokens only if few other locks are in use. */
export const CONSECUTIVE_TOKENS = grants(
  is.faultsUpTo(1.5),
  is.grantMix((mix) => mix.locks === 1 && mix.holdMs <= 300 && mix.forgetPercent === 5),
);
export const OBSERVED_SNAPSHOTS = grants(
  is.strong('partitionSymmetric'),
  is.shortLog,
  is.grantMix(({ observePercent }) => observePercent === 100),
);

// SDK grants and cron. In these runs, `partitionSymmetric` also slows a client's frames and then disconnects it.

const sdkGrants = within(SDK_GRANTS);
const shortTtls = is.sdkGrantMix(({ ttlsMs }) => ttlsMs.every((ms) => ms <= 2000));

export const CACHED_LOCKS = sdkGrants(
  is.faultsUpTo(1.5),
  is.sdkGrantMix((mix) => mix.keepForMs > 0 && mix.thinkMs === 300),
);
export const PAUSED_HOLDERS = sdkGrants(is.strong('pause'), is.faultsUpTo(3), shortTtls);
export const LOST_RESPONSES = sdkGrants(is.strong('messageLoss', 'partitionSymmetric'));
/** The cluster keeps its leader, so the lease of a disconnected holder expires on time. */
export const LATE_KEEPALIVE_RESPONSES = sdkGrants(
  is.strong('partitionSymmetric'),
  is.faultsUpTo(3),
  is.sdkGrantMix((mix) => mix.candidates > 0 && mix.holdMs >= 400 && !mix.ttlsMs.includes(10_000)),
);
/** Holders and leaders keep working long after they have lost their grant. */
export const STUBBORN_HOLDERS = sdkGrants(
  is.strong('partitionSymmetric'),
  is.sdkGrantMix(
    (mix) => mix.stubbornPercent > 0 && mix.holdMs === 1500 && mix.candidates > 0 && mix.stopTimeoutsMs.includes(300),
  ),
);
export const OBSERVER_FAILOVER = sdkGrants(
  is.strong('messageLoss', 'slowLink'),
  is.sdkGrantMix((mix) => mix.observers > 0 && mix.candidates > 0 && mix.holdMs <= 400),
);

const releaseOps = within(
  RELEASE_OPS,
  is.sdkGrantMix((mix) => mix.keepForMs === 0 && mix.thinkMs === 300),
);

/** A holder that is quick has not started to poll for a forced release when it commits. */
export const QUICK_RELEASE_OPS = releaseOps(
  is.faultsUpTo(2),
  is.sdkGrantMix((mix) => mix.holdMs === 50 && is.weightOf(mix.actions, 'force') >= 4),
);
export const LOST_RELEASE_OPS = releaseOps(is.strong('messageLoss'));
export const SPLIT_RELEASE_OPS = within(RELEASE_OPS)(
  is.faultsUpTo(2),
  is.sdkGrantMix((mix) => mix.keepForMs > 0 && mix.holdMs === 50),
);

const pausedCron = within(CRON, is.strong('pause'));

export const MISSED_SLOTS = pausedCron(
  is.cronMix(({ schedules }) => schedules.some(({ releases }) => typeof releases[0].options.missed === 'object')),
);
export const RETRIED_CATCH_UP = pausedCron(
  is.cronMix(({ schedules }) =>
    schedules.some(
      ({ releases: [{ options, failedPercent }] }) =>
        typeof options.missed === 'object' && options.retries !== 0 && failedPercent > 0,
    ),
  ),
);
export const QUEUED_SLOTS = pausedCron(
  is.cronMix(({ schedules }) => schedules.some(({ releases }) => releases[0].options.overlap === 'queue')),
);
