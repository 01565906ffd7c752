import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import { LIMITS } from '../../../../server/node/limits.ts';
import { type ReadPoints, Reads } from '../../../../server/node/read/reads.ts';
import type { ReadWaiter } from '../../../../server/node/read/revision-waits.ts';

const RETRY_MS = 500;

/** A fake core that issues ReadIndex tokens, or none while no leader is known. */
class FakeReadIndex implements ReadPoints {
  hasLeader = true;
  lastToken = 100;
  readonly forgotten: number[] = [];
  requestRead(): number | undefined {
    if (!this.hasLeader) return undefined;
    this.lastToken += 1;
    return this.lastToken;
  }
  forgetRead(token: number): void {
    this.forgotten.push(token);
  }
}

class Waiter implements ReadWaiter {
  readonly outcomes: string[] = [];
  readonly deadline: number;
  constructor(deadline = 10_000) {
    this.deadline = deadline;
  }
  ready(): void {
    this.outcomes.push('ready');
  }
  failed(error: QuorateError): void {
    this.outcomes.push(error.code);
  }
}

function build() {
  const points = new FakeReadIndex();
  const reads = new Reads(points, RETRY_MS);
  const add = (deadline?: number, revision?: number): Waiter => {
    const waiter = new Waiter(deadline);
    reads.add(waiter, revision);
    return waiter;
  };
  return { points, reads, add };
}

describe('reads with a minimum revision', () => {
  it('wait for that revision without a ReadIndex round', () => {
    const { points, reads, add } = build();
    const waiters = [add(10_000, 5), add(10_000, 6), add(10_000, 9)];
    reads.startRound(0);
    expect(points.lastToken).toBe(100);
    reads.release(0, 4);
    expect(waiters.map(({ outcomes }) => outcomes)).toEqual([[], [], []]);
    reads.release(0, 6);
    expect(waiters.map(({ outcomes }) => outcomes)).toEqual([['ready'], ['ready'], []]);
    reads.release(0, 9);
    expect(waiters[2]?.outcomes).toEqual(['ready']);
    expect(reads.size).toBe(0);
  });

  it('fail at their own deadline, or when the member stops', () => {
    const { reads, add } = build();
    const waiters = [add(300, 5), add(500, 5), add(10_000, 5)];
    reads.tick(299);
    reads.tick(300);
    expect(waiters.map(({ outcomes }) => outcomes)).toEqual([['TIMEOUT'], [], []]);
    reads.tick(500);
    expect(waiters[1]?.outcomes).toEqual(['TIMEOUT']);
    reads.failAll(new QuorateError('STOPPED'));
    expect(waiters[2]?.outcomes).toEqual(['STOPPED']);
    expect(reads.size).toBe(0);
  });

  it("are not left hanging at shutdown after another read's callback has thrown", () => {
    const { reads, add } = build();
    const ready = (): never => expect.unreachable('a bug');
    const bug = { deadline: 10_000, ready, failed: () => undefined };
    reads.add(bug, 5);
    const other = add(10_000, 5);
    expect(() => reads.release(0, 5)).toThrow('a bug');
    expect(other.outcomes).toEqual([]);
    reads.failAll(new QuorateError('STOPPED'));
    expect(other.outcomes).toEqual(['STOPPED']);
  });
});

describe('the time at which a member was last known to be up to date', () => {
  it('is the start time of the last confirmed and applied ReadIndex round', () => {
    const { reads, add } = build();
    expect(reads.freshAt).toBe(-Infinity);
    add();
    reads.startRound(40);
    reads.confirmed({ token: 101, index: 7 });
    reads.release(6, 0);
    expect(reads.freshAt).toBe(-Infinity);
    reads.release(7, 0);
    expect(reads.freshAt).toBe(40);
    add();
    reads.startRound(90);
    reads.release(8, 0);
    expect(reads.freshAt).toBe(40);
    reads.confirmed({ token: 102, index: 9 });
    reads.release(8, 0);
    expect(reads.freshAt).toBe(40);
    reads.release(9, 0);
    expect(reads.freshAt).toBe(90);
  });

  it('advances under continuous reads, even if the applied index always trails the newest read index', () => {
    const { reads, add } = build();
    for (let place = 0; place < 10; place += 1) {
      add();
      reads.startRound(place * 10);
      reads.confirmed({ token: 101 + place, index: 7 + place });
      // The applied index always lags by one.
      reads.release(6 + place, 0);
    }
    expect(reads.freshAt).toBe(80);
  });

  it('ignores a late response to a timed-out ReadIndex round', () => {
    const { reads, add } = build();
    add();
    reads.startRound(0);
    reads.tick(RETRY_MS);
    reads.confirmed({ token: 101, index: 1 });
    reads.release(1, 0);
    expect(reads.freshAt).toBe(-Infinity);
    reads.startRound(600);
    reads.confirmed({ token: 102, index: 1 });
    reads.release(1, 0);
    expect(reads.freshAt).toBe(600);
  });
});

describe('linearizable reads', () => {
  it('share one ReadIndex round, and complete once its index is applied', () => {
    const { points, reads, add } = build();
    const waiters = [add(), add(), add()];
    reads.startRound(0);
    expect(points.lastToken).toBe(101);
    reads.confirmed({ token: 101, index: 7 });
    reads.release(6, 0);
    expect(waiters.map(({ outcomes }) => outcomes)).toEqual([[], [], []]);
    reads.release(7, 0);
    expect(waiters.map(({ outcomes }) => outcomes)).toEqual([['ready'], ['ready'], ['ready']]);
    expect(reads.size).toBe(0);
  });

  it('that arrive during a ReadIndex round wait for the next round', () => {
    const { points, reads, add } = build();
    const early = add();
    reads.startRound(0);
    const late = add();
    reads.startRound(1);
    expect(points.lastToken).toBe(101);
    reads.confirmed({ token: 101, index: 7 });
    reads.release(100, 0);
    expect([early.outcomes, late.outcomes]).toEqual([['ready'], []]);
    reads.startRound(2);
    reads.confirmed({ token: 102, index: 8 });
    reads.release(100, 0);
    expect(late.outcomes).toEqual(['ready']);
  });

  it('retry ReadIndex with a new request ID after a timeout, and ignore the old response', () => {
    const { points, reads, add } = build();
    const waiter = add();
    reads.startRound(0);
    reads.tick(RETRY_MS - 1);
    expect(points.forgotten).toEqual([]);
    reads.tick(RETRY_MS);
    expect(points.forgotten).toEqual([101]);
    const other = add();
    reads.startRound(RETRY_MS);
    expect(points.lastToken).toBe(102);
    reads.confirmed({ token: 101, index: 1 });
    reads.release(100, 0);
    expect(waiter.outcomes).toEqual([]);
    reads.confirmed({ token: 102, index: 9 });
    reads.release(9, 0);
    expect([waiter.outcomes, other.outcomes]).toEqual([['ready'], ['ready']]);
  });

  it('retry after Raft drops their ReadIndex round', () => {
    const { reads, add } = build();
    const first = add();
    reads.startRound(0);
    const second = add();
    reads.dropped(999);
    expect(reads.canStartRound).toBe(false);
    reads.dropped(101);
    expect(reads.canStartRound).toBe(true);
    reads.startRound(1);
    reads.confirmed({ token: 101, index: 5 });
    reads.release(5, 0);
    expect(first.outcomes).toEqual([]);
    reads.confirmed({ token: 102, index: 5 });
    reads.release(5, 0);
    expect([first.outcomes, second.outcomes]).toEqual([['ready'], ['ready']]);
  });

  it('wait for a leader, until their deadline', () => {
    const { points, reads, add } = build();
    points.hasLeader = false;
    const [short, long] = [add(100), add(200)];
    reads.startRound(0);
    expect(reads.canStartRound).toBe(true);
    reads.tick(99);
    expect(short?.outcomes).toEqual([]);
    reads.tick(100);
    expect([short?.outcomes, long?.outcomes]).toEqual([['TIMEOUT'], []]);
    points.hasLeader = true;
    reads.startRound(101);
    reads.confirmed({ token: 101, index: 1 });
    reads.release(1, 0);
    expect([short?.outcomes, long?.outcomes]).toEqual([['TIMEOUT'], ['ready']]);
  });

  it('time out before, during and after their ReadIndex round', () => {
    const { reads, add } = build();
    const confirmed = add(100);
    reads.startRound(0);
    reads.confirmed({ token: 101, index: 50 });
    const inRound = add(100);
    reads.startRound(0);
    const waiting = add(100);
    expect(reads.size).toBe(3);
    reads.tick(100);
    for (const waiter of [confirmed, inRound, waiting]) expect(waiter.outcomes).toEqual(['TIMEOUT']);
    expect(reads.size).toBe(0);
    reads.confirmed({ token: 102, index: 50 });
    reads.release(50, 0);
    reads.failAll(new QuorateError('STOPPED'));
    for (const waiter of [confirmed, inRound, waiting]) expect(waiter.outcomes).toHaveLength(1);
  });

  it('complete in order, each as soon as its read index is applied', () => {
    const { reads, add } = build();
    const waiters = [5, 5, 8].map((index, round) => {
      const waiter = add();
      reads.startRound(0);
      reads.confirmed({ token: 101 + round, index });
      return waiter;
    });
    reads.release(5, 0);
    expect(waiters.map(({ outcomes }) => outcomes.length)).toEqual([1, 1, 0]);
    reads.release(8, 0);
    expect(waiters.map(({ outcomes }) => outcomes.length)).toEqual([1, 1, 1]);
  });

  it('fail with TOO_MANY_REQUESTS beyond the limit of pending reads', () => {
    const { reads, add } = build();
    for (let i = 0; i < LIMITS.readsMax / 2; i += 1) add();
    reads.startRound(0);
    for (let i = 0; i < LIMITS.readsMax / 2; i += 1) add();
    expect(() => add()).toThrow(expect.objectContaining({ code: 'TOO_MANY_REQUESTS' }));
    expect(reads.size).toBe(LIMITS.readsMax);
    reads.confirmed({ token: 101, index: 1 });
    reads.release(1, 0);
    expect(reads.size).toBe(LIMITS.readsMax / 2);
    add();
  });

  it('complete exactly once under random operations', async () => {
    const step = fc.oneof(
      fc.record({ op: fc.constant('add' as const), deadline: fc.nat(40), revision: fc.option(fc.nat(3000)) }),
      fc.record({ op: fc.constantFrom('ask' as const, 'tick' as const, 'lose' as const, 'lead' as const) }),
      fc.record({ op: fc.constantFrom('confirm' as const, 'drop' as const, 'release' as const), back: fc.nat(3) }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const { points, reads, add } = build();
        const waiters: Waiter[] = [];
        let now = 0;
        let index = 0;
        for (const next of steps) {
          switch (next.op) {
            case 'add':
              waiters.push(add(now + next.deadline * 20, next.revision ?? undefined));
              break;
            case 'ask':
              reads.startRound(now);
              break;
            case 'tick':
              reads.tick((now += 100));
              break;
            case 'lose':
              points.hasLeader = false;
              break;
            case 'lead':
              points.hasLeader = true;
              break;
            case 'confirm':
              reads.confirmed({ token: points.lastToken - next.back, index: (index += 1) });
              break;
            case 'drop':
              reads.dropped(points.lastToken - next.back);
              break;
            case 'release':
              reads.release(index - next.back, now - next.back);
              break;
          }
          expect(reads.size).toBe(waiters.filter(({ outcomes }) => outcomes.length === 0).length);
        }
        reads.failAll(new QuorateError('STOPPED'));
        expect(waiters.map(({ outcomes }) => outcomes.length)).toEqual(waiters.map(() => 1));
        expect(reads.size).toBe(0);
      }),
      { numRuns: 500 },
    );
  });
});
