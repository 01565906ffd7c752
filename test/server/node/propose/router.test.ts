import { describe, expect, it } from 'vitest';
import type { LevelResult } from '../../../../server/node/propose/cluster-level.ts';
import { commandsIn } from '../../../../server/node/codec/entry-batch.ts';
import { LIMITS } from '../../../../server/node/limits.ts';
import { ProposalRouter } from '../../../../server/node/propose/router.ts';
import type { Forward, ForwardResult, PeerMessage } from '../../../../server/node/ports.ts';
import { Proposals } from '../../../../server/node/propose/proposals.ts';
import type { ProposeResult } from '../../../../server/raft/raft.ts';
import type { Role } from '../../../../server/raft/types.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';

/** The subset of the Raft core that ProposalRouter uses. */
class FakeRaft {
  readonly id = 1n;
  readonly conf = { voters: [1n], learners: [] };
  readonly isConfKnown = true;
  readonly hasMatchedLeader = true;
  readonly checkLeaderEntry = () => undefined;
  role: Role = 'follower';
  leader = 0n;
  term: number;
  refusal: Extract<ProposeResult, { ok: false }>['reason'] | undefined;
  readonly log: string[] = [];
  /** The recorded `awaitCommit` calls: which follower waits for which index. */
  readonly awaited: string[] = [];

  constructor(term: number) {
    this.term = term;
  }
  propose(data: Uint8Array): ProposeResult {
    if (this.role !== 'leader') return { ok: false, reason: 'notLeader' };
    if (this.refusal !== undefined) return { ok: false, reason: this.refusal };
    this.log.push(Buffer.from(data).toString());
    return { ok: true, id: { term: this.term, index: this.log.length } };
  }
  proposeConfChange(): ProposeResult {
    throw new Error('none of these commands changes the members');
  }
  status(): never {
    throw new Error('unexpected call of status');
  }
  awaitCommit(peer: bigint, index: number): void {
    this.awaited.push(`${peer}: ${index}`);
  }
  lead(term: number): void {
    this.term = term;
    this.role = 'leader';
    this.leader = 1n;
  }
  follow(term: number, leader: bigint): void {
    this.term = term;
    this.role = 'follower';
    this.leader = leader;
  }
}

const STARTUP_TERM = 2;
const RESEND_MS = 500;

function build(boot = 4) {
  const raft = new FakeRaft(STARTUP_TERM);
  const proposals = new Proposals();
  const sent: { readonly to: bigint; readonly message: PeerMessage }[] = [];
  const levels: { ofLeader: number | undefined; answer: LevelResult } = { ofLeader: 1, answer: 'reached' };
  const transport = {
    send: (to: bigint, message: PeerMessage) => void sent.push({ to, message }),
    levelOf: () => levels.ofLeader,
  };
  const level = { reach: () => levels.answer };
  const router = new ProposalRouter({
    raft,
    proposals,
    transport,
    level,
    machine: () => StateMachine.create({ members: [] }),
    boot,
    resendMs: RESEND_MS,
  });
  const outcomes: string[] = [];
  const add = (data: string, isBatchable = false, level = 0): void => {
    const waiter = {
      applied: () => void outcomes.push(`${data}: applied`),
      failed: ({ code }: { code: string }) => void outcomes.push(`${data}: ${code}`),
    };
    proposals.add(Buffer.from(data), 1000, waiter, { isBatchable, level });
  };
  const sentForward = (place: number): Forward => {
    const message = sent[place]?.message;
    if (message?.kind !== 'forward') throw new Error(`message ${place} is no forward`);
    return message;
  };
  const lastResult = (): ForwardResult | undefined => {
    const message = sent.splice(0).at(-1)?.message;
    return message?.kind === 'forwardResult' ? message : undefined;
  };
  return { raft, proposals, router, levels, sent, outcomes, add, sentForward, lastResult };
}

function forwarded(attempts: readonly number[], parts: Partial<Forward> = {}): Forward {
  const proposals = attempts.map((attempt) => ({ attempt, data: Buffer.from(`p${attempt}`) }));
  return { kind: 'forward', term: 5, boot: 1, level: 0, proposals, ...parts };
}

describe('batching of Raft proposals', () => {
  const inEntries = (log: readonly string[]): readonly (readonly string[])[] =>
    log.map((data) => commandsIn(Buffer.from(data)).map((command) => Buffer.from(command).toString()));

  it('puts consecutive batchable commands into one log entry', () => {
    const { router, proposals, raft, add, outcomes } = build();
    raft.lead(5);
    for (const data of ['a', 'b']) add(data, true);
    add('alone');
    for (const data of ['c', 'd', 'e']) add(data, true);
    router.placeWaiting(0);
    expect(inEntries(raft.log)).toEqual([['a', 'b'], ['alone'], ['c', 'd', 'e']]);
    expect(proposals.hasWaiting).toBe(false);
    // Each proposal gets its own outcome: the first is applied, and a later leader overwrites the others.
    proposals.entryApplied(5, 1, {
      outcome: { ok: true, result: { kind: 'void' } },
      revision: 1,
      events: [],
      writes: [],
    });
    proposals.entryApplied(6, undefined, undefined);
    const lost = ['b', 'alone', 'c', 'd', 'e'].map((data) => `${data}: PROPOSAL_DROPPED`);
    expect(outcomes).toEqual(['a: applied', ...lost]);
  });

  it('rejects or delays all commands of a batch together, preserving their order', () => {
    const { router, raft, add, outcomes } = build();
    raft.lead(5);
    for (const data of ['a', 'b']) add(data, true);
    raft.refusal = 'transferring';
    router.placeWaiting(0);
    expect(outcomes).toEqual([]);
    raft.refusal = undefined;
    router.placeWaiting(0);
    expect(inEntries(raft.log)).toEqual([['a', 'b']]);
    for (const data of ['c', 'd']) add(data, true);
    raft.refusal = 'tooManyUncommitted';
    router.placeWaiting(0);
    expect(outcomes).toEqual(['c: TOO_MANY_REQUESTS', 'd: TOO_MANY_REQUESTS']);
  });
});

describe('a member that receives writes from its clients', () => {
  it('keeps them queued while there is no leader', () => {
    const { router, proposals, sent, add } = build();
    add('a');
    router.placeWaiting(0);
    expect(sent).toEqual([]);
    expect(proposals.hasWaiting).toBe(true);
  });

  it('appends them in arrival order on the leader', () => {
    const { router, proposals, raft, add } = build();
    for (const data of ['a', 'b', 'c']) add(data);
    raft.lead(3);
    router.placeWaiting(0);
    expect(raft.log).toEqual(['a', 'b', 'c']);
    expect(proposals.hasWaiting).toBe(false);
  });

  it('delays them during a leadership transfer, and rejects them if too many are uncommitted', () => {
    const { router, proposals, raft, add, outcomes } = build();
    raft.lead(3);
    raft.refusal = 'transferring';
    add('a');
    router.placeWaiting(0);
    expect(outcomes).toEqual([]);
    expect(proposals.hasWaiting).toBe(true);
    raft.refusal = 'tooManyUncommitted';
    router.placeWaiting(0);
    expect(outcomes).toEqual(['a: TOO_MANY_REQUESTS']);
    expect(proposals.size).toBe(0);
  });

  it('forwards them to the current leader, and numbers each attempt for deduplication', () => {
    const { router, raft, sent, add, sentForward } = build(4);
    raft.follow(3, 9n);
    add('a');
    add('b');
    router.placeWaiting(0);
    add('c');
    router.placeWaiting(0);
    expect(sent.map(({ to }) => to)).toEqual([9n, 9n]);
    expect([sentForward(0).term, sentForward(0).boot]).toEqual([3, 4]);
    expect(sentForward(0).proposals.map(({ attempt }) => attempt)).toEqual([1, 2]);
    expect(sentForward(1).proposals.map(({ attempt }) => attempt)).toEqual([3]);
  });

  it('splits forwarded messages at the byte limit', () => {
    const { router, raft, sent, add, sentForward } = build();
    raft.follow(3, 9n);
    const half = 'x'.repeat(LIMITS.forwardBytesMax / 2);
    for (let i = 0; i < 5; i += 1) add(half);
    router.placeWaiting(0);
    expect(sent.map((_, place) => sentForward(place).proposals.length)).toEqual([2, 2, 1]);
  });
});

describe('a command that needs a newer cluster version (feature level)', () => {
  it('waits until the leader knows whether every member supports that version', () => {
    const { router, raft, levels, add, outcomes } = build();
    raft.lead(5);
    add('new', false, 1);
    levels.answer = 'later';
    router.placeWaiting(0);
    expect([raft.log, outcomes]).toEqual([[], []]);
    levels.answer = 'reached';
    router.placeWaiting(0);
    expect(raft.log).toEqual(['new']);
    levels.answer = { refusal: { code: 'UNIMPLEMENTED', detail: 'a member is old' } };
    add('newer', false, 1);
    router.placeWaiting(0);
    expect(outcomes).toEqual(['newer: UNIMPLEMENTED']);
  });

  it('is forwarded only to a leader that supports that version', () => {
    const { router, raft, levels, add, outcomes, sent, sentForward } = build();
    raft.follow(5, 7n);
    levels.ofLeader = undefined;
    add('new', false, 1);
    router.placeWaiting(0);
    expect(sent).toEqual([]);
    levels.ofLeader = 1;
    add('old');
    router.placeWaiting(0);
    expect([sentForward(0).level, sentForward(1).level]).toEqual([1, 0]);
    levels.ofLeader = 0;
    add('lost', false, 1);
    router.placeWaiting(0);
    expect(outcomes).toEqual(['lost: UNIMPLEMENTED']);
  });

  it('is rejected after forwarding if a member runs an older release', () => {
    const { router, raft, levels, lastResult } = build();
    raft.lead(5);
    const refusal = { code: 'UNIMPLEMENTED', detail: 'a member is old' } as const;
    levels.answer = { refusal };
    router.take(9n, forwarded([1], { level: 1 }));
    expect(lastResult()?.refused).toEqual([{ attempt: 1, reason: 'refused', refusal }]);
    levels.answer = 'later';
    router.take(9n, forwarded([2], { level: 1 }));
    expect(lastResult()?.refused).toEqual([{ attempt: 2, reason: 'retry' }]);
    router.take(9n, forwarded([3]));
    expect(raft.log).toEqual(['p3']);
  });
});

describe('a member that receives forwarded proposals', () => {
  it('makes Raft notify the forwarding follower as soon as they commit', () => {
    const { router, raft } = build();
    raft.lead(5);
    router.take(2n, forwarded([1, 2]));
    raft.refusal = 'transferring';
    router.take(3n, forwarded([1]));
    expect(raft.awaited).toEqual(['2: 1', '2: 2']);
  });

  it('responds with the log index of each proposal', () => {
    const { router, raft, lastResult } = build();
    raft.lead(5);
    router.take(2n, forwarded([1, 2]));
    expect(raft.log).toEqual(['p1', 'p2']);
    expect(lastResult()).toEqual({
      kind: 'forwardResult',
      term: 5,
      boot: 1,
      accepted: [
        { attempt: 1, index: 1 },
        { attempt: 2, index: 2 },
      ],
      refused: [],
    });
  });

  it('appends a duplicated proposal once and ignores the duplicate', () => {
    const { router, raft, sent, lastResult } = build();
    raft.lead(5);
    router.take(2n, forwarded([1, 2]));
    lastResult();
    router.take(2n, forwarded([1, 2]));
    router.take(2n, forwarded([2]));
    expect(raft.log).toEqual(['p1', 'p2']);
    expect(sent).toEqual([]);
    router.take(2n, forwarded([2, 3]));
    expect(raft.log).toEqual(['p1', 'p2', 'p3']);
    expect(lastResult()?.accepted).toEqual([{ attempt: 3, index: 3 }]);
  });

  it('appends no proposal addressed to another term', () => {
    const { router, raft } = build();
    raft.lead(6);
    router.take(2n, forwarded([1], { term: 5 }));
    router.take(2n, forwarded([2], { term: 7 }));
    expect(raft.log).toEqual([]);
  });

  it('allows a retry only of proposals that it certainly never appended', () => {
    const { router, raft, sent, lastResult } = build();
    raft.lead(5);
    router.take(2n, forwarded([1]));
    lastResult();
    raft.follow(5, 3n);
    router.take(2n, forwarded([1, 2]));
    expect(lastResult()).toMatchObject({ accepted: [], refused: [{ attempt: 2, reason: 'retry' }] });
    router.take(2n, forwarded([1]));
    // This member may have led that term before it restarted.
    router.take(2n, forwarded([9], { term: STARTUP_TERM }));
    expect(sent).toEqual([]);
  });

  it('rejects the duplicate of a rejected proposal too, even if it could now append it', () => {
    const { router, raft, lastResult } = build();
    raft.lead(5);
    raft.refusal = 'transferring';
    router.take(2n, forwarded([1]));
    expect(lastResult()?.refused).toEqual([{ attempt: 1, reason: 'retry' }]);
    raft.refusal = undefined;
    router.take(2n, forwarded([1]));
    expect(raft.log).toEqual([]);
    // The rejection is repeated, because the first one may have been lost.
    expect(lastResult()?.refused).toEqual([{ attempt: 1, reason: 'retry' }]);
  });

  it('responds with tooManyRequests if too many entries are uncommitted', () => {
    const { router, raft, lastResult } = build();
    raft.lead(5);
    raft.refusal = 'tooManyUncommitted';
    router.take(2n, forwarded([1]));
    expect(lastResult()?.refused).toEqual([{ attempt: 1, reason: 'tooManyRequests' }]);
  });
});

describe('a follower that has forwarded a proposal', () => {
  const result = (parts: Partial<ForwardResult>): ForwardResult => {
    return { kind: 'forwardResult', term: 3, boot: 4, accepted: [], refused: [], ...parts };
  };
  const refused = (reason: 'retry' | 'tooManyRequests') => [{ attempt: 1, reason }];

  it('ignores a response addressed to a different run (boot) of the same member', () => {
    const { router, proposals, raft, add, outcomes } = build(4);
    raft.follow(3, 9n);
    add('a');
    router.placeWaiting(0);
    router.takeResult(result({ boot: 3, refused: refused('retry') }));
    router.takeResult(result({ boot: 5, refused: refused('tooManyRequests') }));
    router.tick(20);
    expect(proposals.hasWaiting).toBe(false);
    expect(outcomes).toEqual([]);
  });

  it('fails the proposal once on a permanent rejection', () => {
    const { router, raft, add, outcomes } = build(4);
    raft.follow(3, 9n);
    add('a');
    router.placeWaiting(0);
    router.takeResult(result({ refused: refused('tooManyRequests') }));
    router.takeResult(result({ refused: refused('tooManyRequests') }));
    expect(outcomes).toEqual(['a: TOO_MANY_REQUESTS']);
  });

  it('retries at the current leader with a new attempt number after a retryable rejection', () => {
    const { router, proposals, raft, add, sentForward, outcomes } = build(4);
    raft.follow(3, 9n);
    add('a');
    router.placeWaiting(0);
    router.takeResult(result({ refused: refused('retry') }));
    router.placeWaiting(0);
    raft.follow(4, 8n);
    router.tick(10);
    router.placeWaiting(10);
    expect(sentForward(1)).toMatchObject({ term: 4, proposals: [{ attempt: 2 }] });
    // A duplicate of the first rejection must not trigger a retry of the second attempt.
    router.takeResult(result({ refused: refused('retry') }));
    router.tick(20);
    expect(proposals.hasWaiting).toBe(false);
    expect(outcomes).toEqual([]);
  });

  it('resends the same attempt after a timeout, and the leader deduplicates it', () => {
    const follower = build(4);
    const leader = build(1);
    leader.raft.lead(3);
    follower.raft.follow(3, 9n);
    follower.add('a');
    follower.router.placeWaiting(0);
    follower.add('b');
    follower.router.placeWaiting(300);
    follower.router.tick(RESEND_MS - 1);
    expect(follower.sent).toHaveLength(2);
    follower.router.tick(RESEND_MS);
    expect(follower.sentForward(2).proposals).toEqual(follower.sentForward(0).proposals);
    follower.router.tick(RESEND_MS + 1);
    expect(follower.sent).toHaveLength(3);
    for (const place of [2, 0, 2]) leader.router.take(2n, follower.sentForward(place));
    expect(leader.raft.log).toEqual(['a']);
    // Acknowledged forwards are not resent. Others are resent until they are acknowledged.
    const answer = leader.lastResult();
    if (answer !== undefined) follower.router.takeResult(answer);
    follower.router.tick(5000);
    expect(follower.sentForward(3).proposals).toEqual(follower.sentForward(1).proposals);
    expect(follower.outcomes).toEqual([]);
  });

  it('does not resend to a new leader, which could not deduplicate it', () => {
    const { router, raft, add, sent } = build(4);
    raft.follow(3, 9n);
    add('a');
    router.placeWaiting(0);
    raft.follow(4, 8n);
    router.tick(5000);
    raft.follow(5, 0n);
    router.tick(6000);
    raft.lead(6);
    router.tick(7000);
    expect(sent).toHaveLength(1);
  });
});
