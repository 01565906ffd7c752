/** Handles the requests that any member can receive: votes, appends, heartbeats and snapshots. */
import { assert } from '../../common/assert.ts';
import { type Core, NO_NODE } from './core.ts';
import { yieldTo } from './early-election.ts';
import { OtherHistoryError } from './log.ts';
import type { AppendRequest, EntryId, Heartbeat, InstallSnapshot, LogIndex, VoteRequest } from './types.ts';

/** Grants or refuses a vote. `message.term` equals this member's term; for a pre-vote it may be higher. */
export function handleVoteRequest(core: Core, message: VoteRequest): void {
  const { from, pre, transfer } = message;
  const isFree =
    core.vote === from || (core.vote === NO_NODE && core.leader === NO_NODE) || (pre && message.term > core.term);
  const isProtected = pre && !transfer && core.hasLiveLeader;
  const isUpToDate = core.log.isUpToDate({ term: message.lastTerm, index: message.lastIndex });
  const granted = isFree && !isProtected && isUpToDate;
  // A granted pre-vote carries the requested term. Every other response carries this member's term.
  const term = pre && granted ? message.term : core.term;
  const response = { type: 'voteResponse', from: core.id, to: from, term, pre, granted } as const;
  if (pre) {
    if (granted) yieldTo(core, message);
    core.send(response);
    return;
  }
  if (granted) {
    core.electionElapsed = 0;
    core.vote = from;
  }
  core.sendAfterSave(response);
}

/** Handles any message from the leader of this term: becomes its follower and resets the election timer. */
export function followLeader(core: Core, leader: bigint): void {
  if (core.leader === NO_NODE) core.becomeFollower(core.term, leader);
  else if (core.leader !== leader) throw new OtherHistoryError('two leaders in one term', { term: core.term, leader });
  core.electionElapsed = 0;
}

export function handleAppendRequest(core: Core, message: AppendRequest): void {
  const { log } = core;
  const { commitIndex } = log;
  assertCommittedAgree(core, [{ term: message.prevTerm, index: message.prevIndex }, ...message.entries]);
  if (message.prevIndex >= commitIndex && !log.matches({ term: message.prevTerm, index: message.prevIndex })) {
    reject(core, message);
    return;
  }
  // Committed entries always match the leader's, including those that this member has already trimmed.
  const entries = message.entries.filter((entry) => entry.index > commitIndex);
  const fresh = log.findNew(entries);
  if (fresh !== undefined) {
    // Raft §5.3: truncate only on a conflict. A short, delayed append must not remove the entries after it.
    if (fresh.index <= log.lastIndex) core.truncateAfter(fresh.index - 1);
    for (const entry of entries) if (entry.index >= fresh.index) core.append(entry);
  }
  const lastNew = matchedIndex(core, message.prevIndex + message.entries.length);
  log.commitTo(Math.min(message.commit, lastNew));
  accept(core, message.from, lastNew);
}

/**
 * Throws unless these entries of the current leader, in log order, match this member's committed entries. Continuing
 * would make the members diverge permanently.
 */
export function assertCommittedAgree({ log }: Core, ids: readonly EntryId[]): void {
  for (const { term, index } of ids) {
    if (index > log.commitIndex) return;
    // The term of a trimmed entry is at most that of the log's start.
    const own = log.termAt(index) ?? Math.min(term, log.startTerm);
    if (own !== term) throw new OtherHistoryError('a leader contradicts a committed entry', { index, term, own });
  }
}

/** Returns the index to acknowledge. After a restore, the leader may lack committed entries that it has not sent. */
function matchedIndex(core: Core, sentIndex: LogIndex): LogIndex {
  return core.hasMatchedLeader ? Math.max(sentIndex, core.log.commitIndex) : sentIndex;
}

function accept(core: Core, to: bigint, index: LogIndex): void {
  const { id: from, term } = core;
  core.sendAfterSave({
    type: 'appendResponse',
    from,
    to,
    term,
    accepted: true,
    index,
    hintIndex: 0,
    hintTerm: 0,
  });
}

/**
 * Rejects an append, with a hint at the last entry that can match. The leader then skips a conflicting term at once:
 *
 *     leader    1 1 1 4 4 5 5 6 6      sends prev (6, term 5)
 *     follower  1 1 1 2 2 2 3 3 3      hints (6, term 2): the leader retries at its last entry of term <= 2, index 3
 */
function reject(core: Core, message: AppendRequest): void {
  const hint = core.log.findTermAtMost(message.prevIndex, message.prevTerm);
  core.send({
    type: 'appendResponse',
    from: core.id,
    to: message.from,
    term: core.term,
    accepted: false,
    index: message.prevIndex,
    hintIndex: hint.index,
    hintTerm: hint.term,
  });
}

export function handleHeartbeat(core: Core, message: Heartbeat): void {
  core.log.commitTo(message.commit);
  core.send({
    type: 'heartbeatResponse',
    from: core.id,
    to: message.from,
    term: core.term,
    readToken: message.readToken,
  });
}

/** Decides whether to install a received snapshot. The node has already staged it durably, next to the live state. */
export function handleInstallSnapshot(core: Core, message: InstallSnapshot): void {
  const { log } = core;
  const { meta } = message;
  assert(meta.conf.voters.length > 0, 'a snapshot lists the voters', { from: message.from, index: meta.index });
  if (meta.index > log.commitIndex && !log.matches(meta)) {
    log.restore(meta);
    core.membership.reset({ index: meta.index, conf: meta.conf });
    core.snapshot = meta;
    accept(core, message.from, meta.index);
    return;
  }
  assertCommittedAgree(core, [meta]);
  // The log already contains the snapshot's last entry, so keep the log and skip the installation.
  log.commitTo(meta.index);
  accept(core, message.from, matchedIndex(core, meta.index));
}
