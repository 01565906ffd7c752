import { describe, expect, it } from 'vitest';
import { tombstone } from '../../../server/state/mvcc/revision-writer.ts';
import { Collector } from '../../../server/watch/collector.ts';
import { EventRun } from '../../../server/watch/event-run.ts';
import type { StreamWatcher } from '../../../server/watch/watch-stream.ts';

/** Room for four list items. */
const BYTES_MAX = 400;

/** Runs one round over the keys a to h. Each selection lists the keys of one watcher. */
function collect(collector: Collector, ...selections: readonly string[]) {
  const watchers = selections.map(() => ({ skippedRound: 0 }) as StreamWatcher);
  collector.begin();
  for (const [sub, key] of 'abcdefgh'.split('').entries()) {
    const single = new EventRun({
      type: 'delete',
      kv: tombstone(key, 2),
      revision: { main: 2, sub },
      prevKv: undefined,
    });
    for (const [at, watcher] of watchers.entries()) {
      if (selections[at]?.includes(key) === true && !collector.isSkipped(watcher)) collector.add(watcher, single);
    }
  }
  return { watchers, keys: watchers.map(({ collected }) => collected?.events.map(({ kv }) => kv.key).join('')) };
}

describe('collecting watch events into per-watcher lists for delivery', () => {
  it('shares one list among watchers of the same events, even beyond the memory limit', () => {
    const { watchers, keys } = collect(new Collector(BYTES_MAX), 'abcdefgh', 'abcdefgh');
    expect(keys).toEqual(['abcdefgh', 'abcdefgh']);
    expect(watchers[0]?.collected).toBe(watchers[1]?.collected);
  });

  it('builds separate lists for watchers of different events while under the memory limit', () => {
    expect(collect(new Collector(BYTES_MAX), 'abc', 'bcd').keys).toEqual(['abc', 'bcd']);
  });

  it('lets only one list keep growing once the memory limit is reached', () => {
    const collector = new Collector(BYTES_MAX);
    const { watchers, keys } = collect(collector, 'abcdefgh', 'bcdefgh', 'ab', 'h');
    expect(keys).toEqual([undefined, 'bcdefgh', 'ab', 'h']);
    expect(watchers.map((watcher) => collector.isSkipped(watcher))).toEqual([true, false, false, false]);
  });

  it('starts each batch of events with the full memory budget, even if the previous batch exceeded it', () => {
    const collector = new Collector(BYTES_MAX);
    const { watchers } = collect(collector, 'abcdefgh', 'bcdefgh');
    expect(collect(collector, 'abc', 'bcd').keys).toEqual(['abc', 'bcd']);
    expect(watchers.some((watcher) => collector.isSkipped(watcher))).toBe(false);
  });
});
