import { describe, expect, test } from 'vitest';
import { InvariantError } from '../../../common/assert.ts';
import { Progress } from '../../../server/raft/progress.ts';

const LIMITS = { messagesMax: 2, bytesMax: 100 };

function probing(next: number): Progress {
  return new Progress(next, LIMITS);
}

/** Returns a Progress in replicate mode with this match index. */
function replicating(match: number): Progress {
  const progress = probing(match + 1);
  progress.acknowledged(match);
  progress.becomeReplicate();
  return progress;
}

function shape(progress: Progress): string {
  const { mode, match, next, isPaused, inflightCount, inflightBytes } = progress;
  return `${mode} match=${match} next=${next}${isPaused ? ' paused' : ''} inflight=${inflightCount}/${inflightBytes}`;
}

describe("the leader's Progress for a follower in probe mode", () => {
  test('sends one append, and no other until the follower responds', () => {
    const progress = probing(5);
    expect(shape(progress)).toBe('probe match=0 next=5 inflight=0/0');
    progress.sent(7, 30);
    expect(shape(progress)).toBe('probe match=0 next=5 paused inflight=0/0');
  });

  test.each([
    { name: 'lowers the next index by at least one', next: 5, rejected: 4, hint: 9, result: 'next=4' },
    { name: 'lowers the next index to the hint', next: 9, rejected: 8, hint: 3, result: 'next=4' },
    { name: 'lowers the next index to the log start', next: 9, rejected: 8, hint: 0, result: 'next=1' },
  ])('backtracks when the follower rejects an append: $name', ({ next, rejected, hint, result }) => {
    const progress = probing(next);
    progress.sent(next, 1);
    expect(progress.rejected(rejected, hint)).toBe(true);
    expect(shape(progress)).toBe(`probe match=0 ${result} inflight=0/0`);
  });

  test.each([
    { name: 'a rejection of an earlier append', rejected: 6, hint: 2 },
    { name: 'a rejection of a later append', rejected: 8, hint: 2 },
    { name: 'a rejection of an acknowledged index', rejected: 3, hint: 0 },
    { name: 'a rejection hint below the match index', rejected: 7, hint: 2 },
  ])('ignores a rejection that does not match the current probe: $name', ({ rejected, hint }) => {
    const progress = probing(8);
    progress.acknowledged(3);
    progress.sent(8, 1);
    const before = shape(progress);
    expect(progress.rejected(rejected, hint)).toBe(false);
    expect(shape(progress)).toBe(before);
  });

  test('ignores a stale rejection of the index that the follower has already acknowledged', () => {
    const progress = probing(4);
    progress.acknowledged(3);
    progress.sent(4, 1);
    expect(progress.rejected(3, 0)).toBe(false);
    expect(shape(progress)).toBe('probe match=3 next=4 paused inflight=0/0');
  });

  test('switches to replicate mode when the match index advances', () => {
    const progress = probing(5);
    progress.sent(5, 10);
    progress.probeAnswered(progress.acknowledged(5));
    expect(shape(progress)).toBe('replicate match=5 next=6 inflight=0/0');
  });

  test('keeps sending one append at a time after a response that does not advance the match index', () => {
    const progress = probing(8);
    progress.acknowledged(7);
    progress.sent(8, 10);
    progress.probeAnswered(progress.acknowledged(7));
    expect(shape(progress)).toBe('probe match=7 next=8 inflight=0/0');
    progress.sent(8, 10);
    expect(shape(progress)).toBe('probe match=7 next=8 paused inflight=0/0');
  });

  test("continues at match index + 1 if a rejection's hint equals the match index", () => {
    const progress = probing(9);
    progress.acknowledged(5);
    progress.sent(9, 1);
    expect(progress.rejected(8, 5)).toBe(true);
    expect(shape(progress)).toBe('probe match=5 next=6 inflight=0/0');
  });
});

describe("the leader's Progress for a follower in replicate mode", () => {
  test('pipelines appends up to the in-flight message limit', () => {
    const progress = replicating(3);
    progress.sent(4, 10);
    expect(shape(progress)).toBe('replicate match=3 next=5 inflight=1/10');
    progress.sent(6, 10);
    expect(shape(progress)).toBe('replicate match=3 next=7 paused inflight=2/20');
    expect(() => progress.sent(7, 1)).toThrow(InvariantError);
  });

  test('pauses after the append that reaches the in-flight byte limit', () => {
    const progress = replicating(3);
    progress.sent(4, 100);
    expect(shape(progress)).toBe('replicate match=3 next=5 paused inflight=1/100');
  });

  test('does not count an empty append as in flight', () => {
    const progress = replicating(3);
    progress.sent(3, 0);
    expect(shape(progress)).toBe('replicate match=3 next=4 inflight=0/0');
  });

  test('frees exactly the in-flight appends that a response acknowledges', () => {
    const progress = replicating(3);
    progress.sent(5, 10);
    progress.sent(8, 20);
    expect(progress.acknowledged(4)).toBe(true);
    expect(shape(progress)).toBe('replicate match=4 next=9 paused inflight=2/30');
    expect(progress.acknowledged(5)).toBe(true);
    expect(shape(progress)).toBe('replicate match=5 next=9 inflight=1/20');
    expect(progress.acknowledged(9)).toBe(true);
    expect(shape(progress)).toBe('replicate match=9 next=10 inflight=0/0');
  });

  test.each([4, 3, 1, 0])('ignores a stale acknowledgment of index %i', (index) => {
    const progress = replicating(4);
    expect(progress.acknowledged(index)).toBe(false);
    expect(shape(progress)).toBe('replicate match=4 next=5 inflight=0/0');
  });

  test('returns to probe mode at the match index after a rejection', () => {
    const progress = replicating(3);
    progress.sent(5, 10);
    expect(progress.rejected(5, 3)).toBe(true);
    expect(shape(progress)).toBe('probe match=3 next=4 inflight=0/0');
  });

  test('ignores a stale rejection with a hint below the match index', () => {
    const progress = replicating(3);
    progress.sent(5, 10);
    expect(progress.rejected(5, 2)).toBe(false);
    expect(shape(progress)).toBe('replicate match=3 next=6 inflight=1/10');
  });

  test.each([0, 2, 3])('ignores a stale rejection at or below the match index (rejected index %i)', (rejected) => {
    const progress = replicating(3);
    progress.sent(5, 10);
    expect(progress.rejected(rejected, 0)).toBe(false);
    expect(shape(progress)).toBe('replicate match=3 next=6 inflight=1/10');
  });
});

describe("the leader's Progress for a follower in snapshot mode", () => {
  test('pauses appends and ignores rejections', () => {
    const progress = replicating(3);
    progress.becomeSnapshot();
    expect(progress.isPaused).toBe(true);
    expect(progress.rejected(9, 1)).toBe(false);
    expect(progress.mode).toBe('snapshot');
  });

  test('switches to probing at snapshot index + 1 once the transfer succeeds', () => {
    const progress = replicating(3);
    progress.becomeSnapshot();
    progress.snapshotEnded(20);
    expect(shape(progress)).toBe('probe match=3 next=21 inflight=0/0');
  });

  test('switches to probing at match index + 1 if the follower is already ahead of the snapshot', () => {
    const progress = replicating(3);
    progress.becomeSnapshot();
    progress.acknowledged(30);
    progress.snapshotEnded(20);
    expect(shape(progress)).toBe('probe match=30 next=31 inflight=0/0');
  });

  test('switches to probe mode, with appends paused, if the transfer fails', () => {
    const progress = replicating(3);
    progress.becomeSnapshot();
    progress.snapshotEnded(undefined);
    expect(shape(progress)).toBe('probe match=3 next=4 paused inflight=0/0');
  });

  test('ignores a late snapshot transfer result once it is back in replicate mode', () => {
    const progress = replicating(3);
    progress.sent(4, 10);
    const before = shape(progress);
    progress.snapshotEnded(undefined);
    progress.snapshotEnded(99);
    expect(shape(progress)).toBe(before);
  });
});
