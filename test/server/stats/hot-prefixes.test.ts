import { describe, expect, it } from 'vitest';
import { HotPrefixes } from '../../../server/stats/hot-prefixes.ts';
import { VirtualClock } from '../node/virtual-clock.ts';

function started(): { readonly clock: VirtualClock; readonly prefixes: HotPrefixes } {
  const clock = new VirtualClock();
  return { clock, prefixes: new HotPrefixes(clock) };
}

describe('HotPrefixes (request counts per key prefix)', () => {
  it('counts reads and writes per key prefix, busiest first', () => {
    const { prefixes } = started();
    for (const key of ['/app/a', '/app/b', '/app/', '/jobs/today/1', 'alone']) prefixes.add(key, false);
    prefixes.add('/app/a', true);
    prefixes.add('/jobs/today/2', true);
    expect(prefixes.busiest()).toEqual([
      { folder: '/app/', reads: 3, writes: 1 },
      { folder: '/jobs/today/', reads: 1, writes: 1 },
      { folder: '', reads: 1, writes: 0 },
    ]);
  });

  it('drops counts older than a minute', async () => {
    const { clock, prefixes } = started();
    prefixes.add('/old/a', true);
    await clock.advance(50_000);
    prefixes.add('/new/a', true);
    expect(prefixes.busiest()).toHaveLength(2);
    await clock.advance(10_000);
    expect(prefixes.busiest()).toEqual([{ folder: '/new/', reads: 0, writes: 1 }]);
    await clock.advance(60_000);
    expect(prefixes.busiest()).toEqual([]);
  });

  it('merges rare prefixes into their parent prefix', () => {
    const { prefixes } = started();
    for (let user = 0; user < 20_000; user += 1) {
      prefixes.add(`/users/${user}/name`, false);
      if (user % 10 === 0) prefixes.add('/busy/key', true);
    }
    const [first, second, ...others] = prefixes.busiest();
    expect(first?.folder).toBe('/users/');
    expect(second).toEqual({ folder: '/busy/', reads: 0, writes: 2_000 });
    const rest = others.reduce((sum, { reads }) => sum + reads, 0);
    expect(rest).toBeLessThan(20);
    expect(first?.reads).toBeGreaterThan(19_000);
  });

  it('estimates counts accurately when it samples a periodic workload', () => {
    const { prefixes } = started();
    for (let turn = 0; turn < 100_000; turn += 1) {
      for (const key of ['/a/1', '/b/1', '/a/2', '/a/3']) prefixes.add(key, key === '/b/1');
    }
    const [a, b] = prefixes.busiest();
    expect([a?.folder, b?.folder]).toEqual(['/a/', '/b/']);
    expect((a?.reads ?? 0) / 300_000).toBeCloseTo(1, 1);
    expect((b?.writes ?? 0) / 100_000).toBeCloseTo(1, 1);
  });

  it('limits prefixes of long or deeply nested keys to 256 bytes', () => {
    const { prefixes } = started();
    for (let place = 0; place < 5_000; place += 1) {
      prefixes.add(`${'/'.repeat(place)}x`, false);
      prefixes.add(`${place}${'x'.repeat(10_000)}/x`, false);
    }
    expect(prefixes.busiest().reduce((sum, { reads }) => sum + reads, 0)).toBeGreaterThan(9_000);
    for (const { folder } of prefixes.busiest()) expect(folder.length).toBeLessThanOrEqual(256);
  });
});
