/** The reads that use the store's indexes instead of visiting every key or revision. */
import { describe, expect, it, vi } from 'vitest';
import { KeyRights } from '../../../../server/state/auth/key-rights.ts';
import type { RangeQuery } from '../../../../server/state/model/command.ts';
import { prefixKeyRange } from '../../../../server/state/model/key-range.ts';
import { HISTORY_PAGE_BYTES } from '../../../../server/state/mvcc/history-page.ts';
import { KeyHistory } from '../../../../server/state/mvcc/key-history.ts';
import { USAGE_PATH_BYTES_MAX, type UsageQuery } from '../../../../server/state/mvcc/usage-scan.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';

function store() {
  const machine = StateMachine.create({ members: [] });
  const put = (key: string, value = ''): number =>
    machine.apply({ kind: 'put', key, value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false })
      .revision;
  const del = (key: string): number =>
    machine.apply({ kind: 'deleteRange', key, rangeEnd: '', prevKv: false }).revision;
  return { machine, put, del };
}

function measure(machine: StateMachine, query: Partial<UsageQuery>, slice = 1_000, rights = new KeyRights(true, [])) {
  const scan = machine.keyIndex.openUsageScan({ prefix: '', fromKey: '', depth: 1, limit: 10, ...query }, rights);
  const stops: string[] = [];
  for (; scan.nextKey !== undefined; scan.step(slice)) stops.push(scan.nextKey);
  return { groups: scan.groups, total: scan.total, stops, paths: scan.groups.map(({ path }) => path).sort() };
}

describe('UsageScan', () => {
  it.each([1, 2, 7, 1_000])('counts every version once, as the quota does, in slices of %i', (slice) => {
    const { machine, put, del } = store();
    for (let index = 0; index < 60; index += 1) put(`${'abc'[index % 3]}/${index % 4}`, 'v'.repeat(index));
    put('gone', 'xx');
    del('gone');
    del('a/0');
    const { groups, total, stops } = measure(machine, {}, slice);
    expect(total).toMatchObject({ keys: 11, liveBytes: machine.liveBytes, historyVersions: 52 });
    expect(total.liveBytes + total.historyBytes).toBe(machine.bytes);
    expect(groups.find(({ path }) => path === 'gone')).toMatchObject({ keys: 0, liveBytes: 0, historyBytes: 106 });
    expect(stops.length).toBeGreaterThanOrEqual(63 / (2 * slice));
  });

  it('keeps the largest groups and those at both ends, and no overlong path', () => {
    const { machine, put } = store();
    for (let index = 10; index < 99; index += 1) put(`k/${index}`, 'v'.repeat(index === 20 || index === 70 ? 9 : 1));
    put(`k/5${'x'.repeat(USAGE_PATH_BYTES_MAX)}`);
    expect(measure(machine, { prefix: 'k/', limit: 2 }).paths).toEqual(['k/10', 'k/20', 'k/70', 'k/98']);
  });

  it('stops between two long histories', () => {
    const { machine, put } = store();
    for (const key of 'aaabbb') put(key);
    const scan = machine.keyIndex.openUsageScan(
      { prefix: '', fromKey: '', depth: 1, limit: 1 },
      new KeyRights(true, []),
    );
    scan.step(2);
    scan.step(2);
    expect([scan.nextKey, scan.isWithinKey]).toEqual(['b', false]);
  });

  it('groups by the given number of segments', () => {
    const { machine, put } = store();
    for (const key of ['/a/b/c', 'a', 'a/b', 'a/b/c', 'a/b/d/e']) put(key);
    expect(measure(machine, {}).paths).toEqual(['/a/', 'a', 'a/']);
    expect(measure(machine, { depth: 2 }).paths).toEqual(['/a/b/', 'a', 'a/b', 'a/b/']);
  });

  it('neither counts nor stops at a key that the user may not read', () => {
    const { machine, put } = store();
    for (const key of ['a/secret', 'b/1', 'b/2', 'c/secret', 'd/own', 'd/secret', 'e/secret']) put(key);
    const rights = new KeyRights(false, [
      { right: 'read', ...prefixKeyRange('b/') },
      { right: 'write', ...prefixKeyRange('c/') },
      { right: 'readWrite', key: 'd/own', rangeEnd: '' },
    ]);
    const { paths, total, stops } = measure(machine, {}, 1, rights);
    expect([paths, total.keys]).toEqual([['b/', 'd/'], 3]);
    expect(stops.join()).not.toContain('secret');
  });
});

describe('selectHistoryPage', () => {
  it('returns the same history before and after the member has removed the compacted versions', () => {
    const { machine, put, del } = store();
    const [, kept, , compacted] = [put('k'), put('k'), put('gone'), del('gone')];
    const later = [del('k'), put('k')];
    machine.apply({ kind: 'compact', revision: compacted });
    const histories = () =>
      ['k', 'gone'].map((key) =>
        machine.keyIndex.historyPage({ key, before: Infinity, limit: 9 }).revisions.map(({ main }) => main),
      );
    expect(histories()).toEqual([[...later.toReversed(), kept], []]);
    while (machine.hasCompactionWork) machine.compactionStep(100);
    expect(histories()).toEqual([[...later.toReversed(), kept], []]);
  });

  it('ends a page at the limit of changes or bytes', () => {
    const { machine, put } = store();
    const revisions = [put('k'), put('k', 'v'.repeat(HISTORY_PAGE_BYTES)), put('k'), put('k')];
    const page = (before: number, limit: number) => machine.keyIndex.historyPage({ key: 'k', before, limit });
    expect(page(Infinity, 1)).toMatchObject({ revisions: [{ main: revisions[3] }], more: true });
    expect(page(Infinity, 9)).toMatchObject({ revisions: { length: 3 }, more: true });
    expect(page(revisions[1] ?? 0, 1)).toMatchObject({ revisions: [{ main: revisions[0] }], more: false });
  });
});

describe('a range read with a limit', () => {
  const query: RangeQuery = {
    kind: 'range',
    ...prefixKeyRange('k/'),
    limit: 2,
    revision: 0,
    sortOrder: 'none',
    sortTarget: 'key',
    serializable: false,
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
  };

  it('counts the remaining keys of the current revision without visiting them', () => {
    const { machine, put, del } = store();
    for (let index = 0; index < 5_000; index += 1) put(`k/${index}`);
    const before = put('l');
    del('k/4000');
    const visits = vi.spyOn(KeyHistory.prototype, 'at');
    const read = (changes: Partial<RangeQuery>) => {
      const opened = machine.openRange({ ...query, ...changes }, undefined, Infinity);
      return opened.ok ? opened.cursor.result() : undefined;
    };
    expect(read({})).toMatchObject({ count: 4_999, more: true, kvs: [{ key: 'k/0' }, { key: 'k/1' }] });
    expect(read({ countOnly: true })).toMatchObject({ count: 4_999, more: false, kvs: [] });
    expect(visits.mock.calls.length).toBeLessThan(10);
    visits.mockRestore();
    expect(read({ revision: before })?.count).toBe(5_000);
  });
});

it('lists no child that is wider than the prefix, whatever the length of the directory', () => {
  const machine = StateMachine.create({ members: [] });
  const put = { kind: 'put', value: '', lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false } as const;
  for (const key of ['t/a/x', 't/b/1', 't/b/2']) machine.apply({ ...put, key });
  const { children } = machine.keyIndex.children({ prefix: 't/a/', dirBytes: 0, fromKey: '', limit: 10 });
  expect(children).toEqual([{ path: 't/a/', keys: 1 }]);
});
