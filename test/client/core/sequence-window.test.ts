import { describe, expect, it } from 'vitest';
import { SequenceWindow } from '../../../client/core/sequence-window.ts';
import { seededRandom } from '../../../server/lib/random.ts';

describe('SequenceWindow (sequence numbers of in-flight writes)', () => {
  it('reports the highest sequence number up to which all writes have completed', () => {
    const window = new SequenceWindow(8);
    expect([window.assign(), window.assign(), window.assign()]).toEqual([1, 2, 3]);
    window.applied(2);
    expect(window.settled).toBe(0);
    window.applied(1);
    expect(window.settled).toBe(2);
  });

  it('assigns no number beyond the window size until the oldest write completes', () => {
    const window = new SequenceWindow(2);
    window.assign();
    expect(window.isFull).toBe(false);
    window.assign();
    expect(window.isFull).toBe(true);
    expect(() => window.assign()).toThrow('beyond the window');
    window.applied(1);
    expect(window.assign()).toBe(3);
  });

  it('preserves write order: if write 2 is abandoned, write 3 waits until write 1 completes', () => {
    const window = new SequenceWindow(8);
    for (let count = 0; count < 3; count += 1) window.assign();
    window.abandoned(2);
    expect(window.mayFollow(2)).toBe(false);
    expect(window.mayFollow(3)).toBe(false);
    window.applied(1);
    expect(window.settled).toBe(2);
    expect(window.mayFollow(3)).toBe(true);
  });

  it('allows sending write 3 once write 2 is applied, even if the reply to write 1 is pending', () => {
    const window = new SequenceWindow(8);
    for (let count = 0; count < 3; count += 1) window.assign();
    window.applied(2);
    expect(window.mayFollow(3)).toBe(true);
  });

  it('throws when a sequence number that is not pending is completed', () => {
    const window = new SequenceWindow(4);
    window.assign();
    window.applied(1);
    expect(() => window.applied(1)).toThrow('not open');
    expect(() => window.abandoned(2)).toThrow('not open');
  });

  it('matches a reference model over 5,000 random steps', () => {
    const random = seededRandom(7);
    const size = 5;
    const window = new SequenceWindow(size);
    const open = new Set<number>();
    let next = 1;
    for (let step = 0; step < 5_000; step += 1) {
      const settled = Math.min(next, ...open) - 1;
      expect(window.settled).toBe(settled);
      expect(window.isFull).toBe(next - settled > size);
      if (!window.isFull && random.below(2) === 0) {
        open.add(window.assign());
        next += 1;
      } else if (open.size > 0) {
        const sequence = [...open][random.below(open.size)] ?? 0;
        open.delete(sequence);
        if (random.below(3) === 0) window.abandoned(sequence);
        else window.applied(sequence);
      }
    }
  });
});
