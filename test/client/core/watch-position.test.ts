import { describe, expect, it } from 'vitest';
import { WatchPosition } from '../../../client/core/watch-position.ts';

describe('WatchPosition (the revision at which a watch resumes)', () => {
  it('starts just after the revision at which the watch was created, and does not move on a reconnect', () => {
    const position = new WatchPosition(undefined);
    expect(position.next).toBeUndefined();
    position.began(41);
    expect(position.next).toBe(42);
    position.began(50);
    expect(position.next).toBe(42);
  });

  it('advances past a delivered revision, so that a second delivery is recognized as a duplicate', () => {
    const position = new WatchPosition(10);
    position.began(99);
    expect([9, 10, 11].map((revision) => position.isNew(revision))).toEqual([false, true, true]);
    position.advanceTo(10);
    expect([10, 11].map((revision) => position.isNew(revision))).toEqual([false, true]);
    expect(position.next).toBe(11);
  });

  it('never moves backward', () => {
    const position = new WatchPosition(10);
    position.advanceTo(20);
    position.advanceTo(15);
    position.compactedTo(12);
    expect(position.next).toBe(21);
  });

  it('moves to the compact revision after a compaction', () => {
    const position = new WatchPosition(10);
    position.compactedTo(30);
    expect(position.next).toBe(30);
    expect(position.isNew(30)).toBe(true);
  });
});
