import { describe, expect, it } from 'vitest';
import { SeenForwards, type ForwardKey } from '../../../../server/node/propose/forwards.ts';
import { LIMITS } from '../../../../server/node/limits.ts';

const STARTUP_TERM = 3;
const key = (parts: Partial<ForwardKey> = {}): ForwardKey => ({ term: 5, from: 2n, boot: 1, attempt: 1, ...parts });

describe('deduplication of forwarded proposals', () => {
  it('accepts each numbered forwarding attempt once, in any order', () => {
    const seen = new SeenForwards(STARTUP_TERM);
    for (const attempt of [3, 1, 2]) expect(seen.isNew(key({ attempt }))).toBe(true);
    for (const attempt of [1, 2, 3]) expect(seen.isNew(key({ attempt }))).toBe(false);
    expect(seen.isNew(key({ attempt: 4 }))).toBe(true);
  });

  it('tracks each sender separately', () => {
    const seen = new SeenForwards(STARTUP_TERM);
    expect(seen.isNew(key({ from: 2n }))).toBe(true);
    expect(seen.isNew(key({ from: 3n }))).toBe(true);
  });

  it("forgets a sender's attempts when the sender restarts, and rejects attempts from before the restart", () => {
    const seen = new SeenForwards(STARTUP_TERM);
    expect(seen.isNew(key({ boot: 1, attempt: 7 }))).toBe(true);
    expect(seen.isNew(key({ boot: 2, attempt: 7 }))).toBe(true);
    expect(seen.isNew(key({ boot: 1, attempt: 8 }))).toBe(false);
    expect(seen.isNew(key({ boot: 2, attempt: 7 }))).toBe(false);
  });

  it('forgets the recorded attempts in a new term', () => {
    const seen = new SeenForwards(STARTUP_TERM);
    expect(seen.isNew(key({ term: 5 }))).toBe(true);
    expect(seen.isNew(key({ term: 6 }))).toBe(true);
    expect(seen.isNew(key({ term: 6 }))).toBe(false);
  });

  it('rejects an attempt that is older than the sliding window of remembered attempts', () => {
    const seen = new SeenForwards(STARTUP_TERM);
    const window = LIMITS.forwardWindow;
    expect(seen.isNew(key({ attempt: 2 * window }))).toBe(true);
    expect(seen.isNew(key({ attempt: window }))).toBe(false);
    expect(seen.isNew(key({ attempt: window + 1 }))).toBe(true);
    expect(seen.isNew(key({ attempt: window + 1 }))).toBe(false);
  });

  it('accepts new attempts and rejects duplicates as the window slides', () => {
    const seen = new SeenForwards(STARTUP_TERM);
    const last = 3 * LIMITS.forwardWindow;
    for (let attempt = 1; attempt <= last; attempt += 1) {
      if (!seen.isNew(key({ attempt }))) throw new Error(`${attempt} was refused`);
    }
    for (let attempt = 1; attempt <= last; attempt += 997) expect(seen.isNew(key({ attempt }))).toBe(false);
  });
});

describe('a former leader that receives a forwarded proposal', () => {
  const cases: readonly (readonly [string, Partial<ForwardKey>, boolean])[] = [
    ['rules out a duplicate for a term after the last one it led', { term: 6 }, true],
    ['rules out a duplicate for a new attempt number in its last term', { attempt: 2 }, true],
    ['rules out a duplicate for a new sender in its last term', { from: 9n }, true],
    ['rules out a duplicate for a restarted sender in its last term', { boot: 2 }, true],
    ['cannot rule out a duplicate for a known attempt number', {}, false],
    ["cannot rule out a duplicate from before the sender's restart", { boot: 0, attempt: 99 }, false],
    ['cannot rule out a duplicate for an earlier term', { term: 4, attempt: 99 }, false],
    ['cannot rule out a duplicate for a term before its own restart', { term: STARTUP_TERM, attempt: 99 }, false],
  ];
  for (const [name, parts, isCertain] of cases) {
    it(name, () => {
      const seen = new SeenForwards(STARTUP_TERM);
      seen.isNew(key());
      expect(seen.isCertainlyNotTaken(key(parts))).toBe(isCertain);
    });
  }

  it('never reports it as safe to retry if it had accepted that proposal as leader', () => {
    const seen = new SeenForwards(STARTUP_TERM);
    const taken: ForwardKey[] = [];
    for (let step = 0; step < 500; step += 1) {
      const next = key({ term: 4 + Math.floor(step / 100), boot: 1 + (step % 3), attempt: 1 + ((step * 7) % 50) });
      if (seen.isNew(next)) taken.push(next);
    }
    expect(taken.length).toBeGreaterThan(100);
    for (const one of taken) expect(seen.isCertainlyNotTaken(one)).toBe(false);
  });
});
