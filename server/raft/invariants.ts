/**
 * Invariants of one member's Raft state: at any moment (checkState) and across a step (checkStep). Tests and the
 * simulator check them after every step, production only with `--check-invariants`. A violation stops the member.
 */
import { assert } from '../../common/assert.ts';
import type { Raft, RaftStatus } from './raft.ts';

export function checkState(raft: Raft): RaftStatus {
  raft.assertPointers();
  const now = raft.status();
  const { id, role, term, vote, leader, commitIndex } = now;
  assert(term >= 0 && Number.isSafeInteger(term), 'term is a safe integer', { id, term });
  assert(now.uncommittedBytes >= 0, 'uncommitted bytes are not negative', { id, bytes: now.uncommittedBytes });
  // A member that is waiting to join starts with an empty configuration. The first log entry supplies one.
  const isWaiting = role === 'follower' && now.conf.learners.length === 0 && now.lastIndex === 0;
  assert(now.conf.voters.length > 0 || isWaiting, 'a configuration has voters', { id, role });
  assert(
    now.conf.voters.every((voter) => !now.conf.learners.includes(voter)),
    'no member is both voter and learner',
    { id },
  );
  switch (role) {
    case 'leader':
      assert(leader === id, 'a leader records itself as leader', { id, leader });
      checkLeader(now);
      break;
    case 'candidate':
      assert(vote === id, 'a candidate votes for itself', { id, vote });
      assert(leader === 0n, 'a candidate has no leader', { id, leader });
      break;
    case 'preCandidate':
      assert(leader === 0n, 'a pre-candidate has no leader', { id, leader });
      break;
    case 'follower':
      assert(leader !== id, 'a follower does not lead itself', { id, term });
      break;
  }
  assert(role === 'leader' || now.peers.length === 0, 'only leaders keep progress', { id, role });
  assert(raft.termAt(commitIndex) !== undefined, 'the commit index lies in the log', { id, commitIndex });
  return now;
}

function checkLeader(now: RaftStatus): void {
  const { id, lastIndex, stableIndex } = now;
  const matches = new Map(now.peers.map((peer) => [peer.id, peer.match]));
  for (const peer of now.peers) {
    assert(peer.match < peer.next, 'match < next', { id, peer: peer.id, match: peer.match, next: peer.next });
    assert(peer.match <= lastIndex, 'match <= lastIndex', { id, peer: peer.id, match: peer.match });
  }
  assert((matches.get(id) ?? 0) <= stableIndex, 'the match index of a leader is durable', { id, stableIndex });
}

/** Checks a transition. `before` and `after` must come from the same member, with no restart between them. */
export function checkStep(before: RaftStatus, after: RaftStatus): void {
  const { id } = after;
  const assertNoDecrease = (field: 'term' | Extract<keyof RaftStatus, `${string}Index`>, message: string): void =>
    assert(after[field] >= before[field], message, { id, from: before[field], to: after[field] });
  assertNoDecrease('term', 'terms never fall');
  assertNoDecrease('commitIndex', 'commit never falls');
  assertNoDecrease('appliedIndex', 'applied never falls');
  assertNoDecrease('startIndex', 'start never falls');
  if (after.term !== before.term) return;
  assert(before.vote === 0n || after.vote === before.vote, 'one vote in a term', {
    id,
    from: before.vote,
    to: after.vote,
  });
  if (before.role !== 'leader') return;
  assert(
    after.role === 'leader' || after.role === 'follower' || after.leader === 0n,
    'a leader only steps down within its term',
    { id, role: after.role },
  );
  if (after.role === 'leader') {
    assertNoDecrease('lastIndex', 'a leader never truncates');
    for (const peer of before.peers) {
      const match = after.peers.find((candidate) => candidate.id === peer.id)?.match;
      assert(match === undefined || match >= peer.match, 'match never falls', { id, from: peer.match, to: match ?? 0 });
    }
  }
}
