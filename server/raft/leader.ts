/** The leader role: appending, replication, commit, read confirmation and leadership transfer. */
import { assert } from '../../common/assert.ts';
import { type Core, NO_NODE } from './core.ts';
import { entryBytes } from './log.ts';
import { isVoter, membersOf } from './membership.ts';
import { Progress } from './progress.ts';
import { isQuorum, quorumIndex } from './quorum.ts';
import type { AppendResponse, Entry, EntryId, EntryPayload, HeartbeatResponse, LogIndex, NodeId } from './types.ts';

const NO_DATA = new Uint8Array(0);

/**
 * Becomes leader and appends an entry at once, because a leader learns the commit index only by committing an entry of
 * its own term (Thesis §6.4). The very first entry of a log holds the initial configuration. Otherwise a member that
 * joins with an empty log would never learn it, and its snapshots would lack it too.
 */
export function startLeading(core: Core): void {
  core.becomeLeader();
  syncProgress(core);
  const isFirst = core.log.lastIndex === 0;
  appendOwn(core, isFirst ? { kind: 'conf', data: NO_DATA, conf: core.conf } : { kind: 'noop', data: NO_DATA });
}

export function appendOwn(core: Core, payload: EntryPayload): EntryId {
  const { term } = core;
  const index = core.log.lastIndex + 1;
  const { data } = payload;
  const entry: Entry =
    payload.kind === 'conf'
      ? { term, index, kind: payload.kind, data, conf: payload.conf }
      : { term, index, kind: payload.kind, data };
  core.append(entry);
  core.uncommittedBytes += entryBytes(entry);
  if (entry.kind === 'conf') syncProgress(core);
  return { term, index };
}

/** Adds and removes Progress records so that they match the members of the current configuration. */
function syncProgress(core: Core): void {
  const members = membersOf(core.conf);
  for (const id of core.progress.keys()) if (!members.includes(id)) core.progress.delete(id);
  const limits = { messagesMax: core.config.inflightMessagesMax, bytesMax: core.config.inflightBytesMax };
  for (const id of members) {
    if (core.progress.has(id)) continue;
    const progress = new Progress(core.log.lastIndex + 1, limits);
    if (id === core.id) progress.acknowledged(core.log.stableIndex);
    // A new member counts as active until the next CheckQuorum, which gives it time to respond.
    progress.recentActive = true;
    core.progress.set(id, progress);
  }
}

function forEachPeer(core: Core, visit: (id: NodeId, progress: Progress) => void): void {
  for (const id of membersOf(core.conf)) {
    const progress = core.progress.get(id);
    if (id !== core.id && progress !== undefined) visit(id, progress);
  }
}

export function tickLeader(core: Core): void {
  core.electionElapsed += 1;
  core.heartbeatElapsed += 1;
  core.transferElapsed += 1;
  if (core.transferElapsed >= core.config.electionTicks) core.transferee = NO_NODE;
  if (core.electionElapsed >= core.config.electionTicks) {
    core.electionElapsed = 0;
    if (!hasActiveQuorum(core)) {
      core.becomeFollower(core.term, NO_NODE);
      return;
    }
  }
  if (core.heartbeatElapsed >= core.config.heartbeatTicks) broadcastHeartbeat(core);
}

/** CheckQuorum: returns whether a quorum responded since the last check. If not, another member may be the leader. */
function hasActiveQuorum(core: Core): boolean {
  const active = isQuorum(core.conf.voters, (id) => id === core.id || core.progress.get(id)?.recentActive === true);
  for (const progress of core.progress.values()) {
    progress.wasActive = progress.recentActive;
    progress.recentActive = false;
  }
  return active;
}

function broadcastHeartbeat(core: Core): void {
  core.heartbeatElapsed = 0;
  forEachPeer(core, (to, progress) => {
    core.send({
      type: 'heartbeat',
      from: core.id,
      to,
      term: core.term,
      // Cap the commit index at the peer's match index, because the peer's log may still conflict beyond that.
      commit: Math.min(progress.match, core.log.commitIndex),
      readToken: core.rounds.newest,
    });
  });
}

/**
 * Sends each peer the entries that it lacks, as far as its inflight window allows, and the new commit index. Called
 * once per Ready. With `deferCommitUpdates`, an append that only carries the commit index goes only to peers on which a
 * request awaits that commit. The other peers learn the index from the next append.
 */
export function replicate(core: Core, deferCommitUpdates = false): void {
  const { commitIndex } = core.log;
  forEachPeer(core, (to, progress) => {
    while (!progress.isPaused && progress.next <= core.log.lastIndex) {
      if (!sendAppend(core, to, progress)) return;
    }
    const isAwaited = progress.sentCommit < progress.awaitedCommit;
    if ((isAwaited || !deferCommitUpdates) && progress.needsCommitUpdate(commitIndex)) sendAppend(core, to, progress);
  });
}

/** Sends one append request. If the entries have been trimmed from the log, requests a snapshot and returns false. */
function sendAppend(core: Core, to: NodeId, progress: Progress, isEmpty = false): boolean {
  const prevIndex = progress.next - 1;
  const prevTerm = core.log.termAt(prevIndex);
  if (prevTerm === undefined) {
    requestSnapshot(core, to, progress);
    return false;
  }
  const hasEntries = !isEmpty && progress.next <= core.log.lastIndex;
  const entries = hasEntries ? core.log.slice(progress.next, core.config.appendBytesMax) : [];
  const commit = core.log.commitIndex;
  core.send({ type: 'appendRequest', from: core.id, to, term: core.term, prevIndex, prevTerm, entries, commit });
  progress.sentCommit = commit;
  const bytes = entries.reduce((sum, entry) => sum + entryBytes(entry), 0);
  progress.sent(prevIndex + entries.length, bytes);
  return true;
}

function requestSnapshot(core: Core, to: NodeId, progress: Progress): void {
  // Skip an inactive peer: the node would read the whole state for a snapshot that cannot be delivered.
  if (!progress.recentActive) return;
  progress.becomeSnapshot();
  const { startIndex: index, startTerm: term } = core.log;
  const meta = { index, term, conf: core.membership.at(index) };
  core.send({ type: 'installSnapshot', from: core.id, to, term: core.term, meta });
}

export function handleAppendResponse(core: Core, message: AppendResponse): void {
  const progress = core.progress.get(message.from);
  if (progress === undefined) return;
  progress.recentActive = true;
  if (!message.accepted) {
    const hint = core.log.findTermAtMost(message.hintIndex, message.hintTerm);
    progress.rejected(message.index, hint.index);
    return;
  }
  // A restored follower of release 0.5 or older acknowledges its commit index, even if this log ends before it.
  if (message.index > core.log.lastIndex) return;
  const hasAdvanced = progress.acknowledged(message.index);
  if (progress.mode === 'probe') progress.probeAnswered(hasAdvanced);
  // Leave snapshot mode as soon as the peer can catch up from the log, whatever the outcome of the transfer.
  if (progress.mode === 'snapshot' && progress.match >= core.log.startIndex) progress.becomeReplicate();
  if (!hasAdvanced) return;
  maybeCommit(core);
  maybeSendTimeoutNow(core, message.from);
}

/** Advances the leader's own match index after its disk write, as it does for any other member (Thesis §10.2.1). */
export function handleOwnSave(core: Core): void {
  const progress = core.progress.get(core.id);
  if (progress?.acknowledged(core.log.stableIndex) === true) maybeCommit(core);
}

function maybeCommit(core: Core): void {
  const index = quorumIndex(core.conf.voters, (id) => core.progress.get(id)?.match ?? 0);
  // Raft §5.4.2: entries of earlier terms are committed only indirectly, by committing an entry of the current term.
  if (index <= core.log.commitIndex || core.log.termAt(index) !== core.term) return;
  releaseUncommitted(core, index);
  core.log.commitTo(index);
  if (core.rounds.startHeld(index)) broadcastHeartbeat(core);
  confirmReads(core);
  // Thesis §4.2.2: a leader that has been removed from the configuration steps down once the removal is committed.
  if (!core.isVoter && core.membership.currentIndex <= index) {
    replicate(core);
    core.becomeFollower(core.term, NO_NODE);
  }
}

function releaseUncommitted(core: Core, index: number): void {
  for (const entry of core.log.slice(core.log.commitIndex + 1, Infinity, index)) {
    // Entries of earlier terms were never added to `uncommittedBytes`.
    if (entry.term === core.term) core.uncommittedBytes -= entryBytes(entry);
  }
  assert(core.uncommittedBytes >= 0, 'uncommitted bytes below zero', { bytes: core.uncommittedBytes });
}

export function handleHeartbeatResponse(core: Core, message: HeartbeatResponse): void {
  const progress = core.progress.get(message.from);
  if (progress === undefined) return;
  progress.recentActive = true;
  progress.answers += 1;
  if (progress.match < core.log.lastIndex && progress.mode !== 'snapshot')
    sendEmptyAppend(core, message.from, progress);
  if (message.readToken > 0 && isVoter(core.conf, message.from)) {
    core.rounds.answered(message.from, message.readToken);
    confirmReads(core);
  }
}

/**
 * Sends an empty append to detect lost appends. A loss goes unnoticed if no append follows: when the log is idle, when
 * the lost appends fill the inflight window, or when the probe was lost. If the peer accepts, replication continues; if
 * it rejects, probing starts. The append is empty because it follows heartbeat responses, and a peer that is merely
 * slow must not receive the same entries each time.
 */
function sendEmptyAppend(core: Core, to: NodeId, progress: Progress): void {
  if (progress.isPaused || progress.next > core.log.lastIndex) sendAppend(core, to, progress, true);
}

/** Starts a ReadIndex round. `from` is the leader itself, or the follower that forwarded the read. */
export function handleReadRequest(core: Core, from: NodeId, token: number): void {
  if (core.rounds.waiting >= core.config.pendingReadsMax) {
    if (from === core.id) core.droppedReads.push(token);
    return;
  }
  // Thesis §6.4: a leader does not know the true commit index until it has committed an entry of its own term.
  if (core.log.termAt(core.log.commitIndex) !== core.term) {
    core.rounds.hold({ from, token });
    return;
  }
  core.rounds.start({ from, token }, core.log.commitIndex);
  broadcastHeartbeat(core);
  confirmReads(core);
}

/** Records that the peer `from` must be notified as soon as `index` is committed. */
export function awaitCommit(core: Core, from: NodeId, index: LogIndex): void {
  const progress = core.progress.get(from);
  if (progress !== undefined) progress.awaitedCommit = Math.max(progress.awaitedCommit, index);
}

function confirmReads(core: Core): void {
  for (const read of core.rounds.takeConfirmed(core.conf.voters, core.id)) {
    const { from: to, token, index } = read;
    if (to === core.id) core.reads.push({ token, index });
    else {
      core.send({ type: 'readIndexResponse', from: core.id, to, term: core.term, token, index });
      awaitCommit(core, to, index);
    }
  }
}

/**
 * Starts a leadership transfer. Returns false if `to` is this member, a learner or unknown. A repeated call, for any
 * target, extends neither the transfer's timeout nor the CheckQuorum interval. Otherwise a retrying caller could keep a
 * partitioned leader in power, or block proposals indefinitely.
 */
export function startTransfer(core: Core, to: NodeId): boolean {
  if (to === core.id || !isVoter(core.conf, to)) return false;
  if (core.transferee === NO_NODE) core.transferElapsed = 0;
  core.transferee = to;
  maybeSendTimeoutNow(core, to);
  return true;
}

/** Keeps a peer whose process has exited from being the successor, which would block proposals until a timeout. */
export function handleFollowerExit(core: Core, peer: NodeId): void {
  const progress = core.progress.get(peer);
  if (progress !== undefined) progress.recentActive = false;
  if (core.transferee === peer) core.transferee = NO_NODE;
}

function maybeSendTimeoutNow(core: Core, to: NodeId): void {
  if (core.transferee !== to || core.progress.get(to)?.match !== core.log.lastIndex) return;
  core.send({ type: 'timeoutNow', from: core.id, to, term: core.term });
}
