import { describe, expect, it } from 'vitest';
import { ClusterEvents, ITEM_EVENTS_MAX } from '../../../../server/member/diagnosis/cluster-events.ts';
import { recipeObject } from '../../../../server/member/recipe-index.ts';
import { type FailingItems, ITEM_EVENTS_PER_MINUTE, ItemEvents } from '../../../../server/member/work/item-events.ts';
import type { StuckWork } from '../../../../server/member/work/work-state.ts';
import { TestClock } from '../../../../server/testing/test-clock.ts';

/** A set whose items each have a long error of their own. */
function failingSet(name: string, count: number): StuckWork {
  const items = Array.from({ length: count }, (_, place) => {
    return { item: `t${place}`, failures: 3, client: 'a', error: `${place}`.padEnd(200, 'x') };
  });
  return { code: 'items-failing', count, ageMs: 0, items, ...recipeObject('work-sets/', `work-sets/${name}/`) };
}

function start() {
  const recorded: FailingItems[] = [];
  return { recorded, events: new ItemEvents((event) => recorded.push(event)) };
}

describe('ItemEvents', () => {
  it('names each item once, within the rate limit, which leaves room for another set', () => {
    const { recorded, events } = start();
    const problems = [failingSet('large', 300), failingSet('small', 1)];
    for (const now of [0, 59_000]) events.update(problems, true, now);
    expect(recorded).toHaveLength(ITEM_EVENTS_PER_MINUTE.perSet + 1);
    expect(recorded.at(-1)).toMatchObject({ set: 'work-sets/small', count: 1 });
    for (const now of [60_000, 120_000]) events.update(problems, true, now);
    expect(recorded.flatMap(({ text }) => text.match(/"t\d+"/g))).toHaveLength(301);
    expect(recorded.length).toBeLessThan(ITEM_EVENTS_MAX * 0.75);
    expect(recorded.filter(({ text }) => text.length > 1_600)).toEqual([]);
  });

  it('limits the events of all sets', () => {
    const { recorded, events } = start();
    events.update(
      Array.from({ length: 100 }, (_, place) => failingSet(`s${place}`, 1)),
      true,
      0,
    );
    expect(recorded).toHaveLength(ITEM_EVENTS_PER_MINUTE.total);
  });

  it('names an item again only after it has recovered, also on a new leader', () => {
    const { recorded, events } = start();
    const problems = [failingSet('hub', 1)];
    events.update(problems, false, 0);
    events.update(problems, true, 1);
    expect(recorded).toEqual([]);
    events.update([], true, 2);
    events.update(problems, true, 3);
    expect(recorded).toHaveLength(1);
  });
});

it('ClusterEvents keeps other events, and those of a rare set, during a storm of failing items', () => {
  const events = new ClusterEvents(new TestClock());
  events.add('leader-known', '');
  events.add('grant-expired', '', { lock: 'mutex/m' });
  events.add('items-failing', '', { lock: 'work-sets/rare' });
  for (let count = 0; count < 2_000; count += 1) events.add('items-failing', '', { lock: 'work-sets/storm' });
  const kept = events.after(0);
  expect(kept.slice(0, 3).map(({ number }) => number)).toEqual([1, 2, 3]);
  expect(kept.length).toBeLessThanOrEqual(ITEM_EVENTS_MAX + 2);
});
