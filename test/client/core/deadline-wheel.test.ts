import { describe, expect, it } from 'vitest';
import { DeadlineWheel, SLOT_MS, WheelEntry } from '../../../client/core/deadline-wheel.ts';
import { seededRandom } from '../../../server/lib/random.ts';

function entryAt(deadlineAt: number): WheelEntry {
  const entry = new WheelEntry();
  entry.deadlineAt = deadlineAt;
  return entry;
}

describe('DeadlineWheel (a timer wheel for request timeouts)', () => {
  it('returns the earliest deadline as nextAt', () => {
    const wheel = new DeadlineWheel();
    expect(wheel.nextAt).toBe(Infinity);
    wheel.add(entryAt(1_000));
    wheel.add(entryAt(500));
    expect(wheel.nextAt).toBe(500);
    wheel.takeExpired(500);
    expect(wheel.nextAt).toBe(1_000);
  });

  it('does not expire a removed entry, and allows removing it twice', () => {
    const wheel = new DeadlineWheel();
    const entry = entryAt(100);
    wheel.add(entry);
    wheel.remove(entry);
    wheel.remove(entry);
    expect(wheel.takeExpired(1_000)).toEqual([]);
    expect(wheel.nextAt).toBe(Infinity);
  });

  it('frees a slot when its last entry is removed', () => {
    const wheel = new DeadlineWheel();
    const [first, second, later] = [entryAt(3_600_000), entryAt(3_600_000), entryAt(7_200_000)];
    for (const entry of [first, second, later]) wheel.add(entry);
    wheel.remove(first);
    wheel.remove(later);
    expect(wheel.slots).toBe(1);
    wheel.remove(second);
    expect(wheel.slots).toBe(0);
  });

  it('ignores an entry with an infinite deadline', () => {
    const wheel = new DeadlineWheel();
    wheel.add(entryAt(Infinity));
    expect(wheel.nextAt).toBe(Infinity);
  });

  it('expires each entry once, never early and at most one slot late', () => {
    const random = seededRandom(3);
    const wheel = new DeadlineWheel();
    const waiting = new Set<WheelEntry>();
    for (let now = 0; now < 10_000; now += random.below(10)) {
      const entry = entryAt(now + random.below(3_000) + 1);
      wheel.add(entry);
      waiting.add(entry);
      if (random.below(3) === 0) {
        const gone = [...waiting][random.below(waiting.size)] ?? entry;
        wheel.remove(gone);
        waiting.delete(gone);
      }
      for (const expired of wheel.takeExpired(now)) {
        expect(expired.deadlineAt).toBeLessThanOrEqual(now);
        expect(waiting.delete(expired)).toBe(true);
      }
      const soonest = Math.min(...[...waiting].map(({ deadlineAt }) => deadlineAt));
      if (waiting.size > 0) expect(soonest).toBeGreaterThan(now - SLOT_MS);
      expect(wheel.nextAt).toBeLessThan(soonest + SLOT_MS);
    }
  });
});
