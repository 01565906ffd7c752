import { describe, expect, it } from 'vitest';
import { Conditions } from '../../../server/node/conditions.ts';
import { microtasks, VirtualClock } from './virtual-clock.ts';

describe('Conditions.until (waits for a predicate)', () => {
  it('resolves at once if the predicate is true, and otherwise rechecks it only when settle() is called', async () => {
    const conditions = new Conditions(new VirtualClock());
    await conditions.until(() => true);
    let holds = false;
    let isOver = false;
    const waiting = conditions
      .until(() => holds)
      .then(() => {
        isOver = true;
      });
    conditions.settle();
    await microtasks();
    expect(isOver).toBe(false);
    holds = true;
    await microtasks();
    expect(isOver).toBe(false);
    conditions.settle();
    await waiting;
  });

  it('resolves at its timeout even if the predicate is false', async () => {
    const clock = new VirtualClock();
    const conditions = new Conditions(clock);
    let over = 0;
    const count = (): void => {
      over += 1;
    };
    const waiting = [conditions.until(() => false, 10).then(count), conditions.until(() => false, 20).then(count)];
    for (const expected of [0, 1, 1, 2]) {
      await clock.advance(5);
      conditions.settle();
      await microtasks();
      expect(over).toBe(expected);
    }
    await Promise.all(waiting);
    conditions.settle();
  });
});
