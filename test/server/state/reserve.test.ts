/** The bounds of the reserve, which apply enforces. */
import { describe, expect, it } from 'vitest';
import type { Command, ReserveUse } from '../../../server/state/model/command.ts';
import { RESERVE_LIVE_BYTES, RESERVE_WRITTEN_BYTES } from '../../../server/state/reserve.ts';
import { compact, del, put } from './commands.ts';
import { MachineOnDisk } from './machine-on-disk.ts';

const VALUE = 'x'.repeat(128 * 1024);
const alarm = (change: 'raise' | 'clear', member = 1n, isOwn = true): Command => ({
  kind: 'changeAlarm',
  change,
  alarm: { member, type: 'noSpace', isOwn },
});

function fullStore(): MachineOnDisk {
  const store = new MachineOnDisk([1n, 2n].map((id) => ({ id, name: `m${id}`, peerUrls: [], clientUrls: [] })));
  store.apply(put('backlog', VALUE.repeat(4)));
  store.apply(alarm('raise'));
  return store;
}

/** Returns the bytes that the store accepts from the reserve. It restarts after each write. */
function acceptedBytes(store: MachineOnDisk, reserve: ReserveUse, keyOf: (n: number) => string): number {
  for (let n = 0; ; n += 1) {
    const { outcome } = store.apply(put(keyOf(n), VALUE, { reserve }));
    if (!outcome.ok) return outcome.code === 'NO_SPACE' ? n * VALUE.length : Number.NaN;
    store.restart();
  }
}

describe('the space reserved for writes during a NOSPACE alarm', () => {
  it('gives at most half to application data, so that coordination metadata can still be written', () => {
    const store = fullStore();
    expect(acceptedBytes(store, 'data', (n) => `data ${n}`)).toBe(RESERVE_LIVE_BYTES / 2);
    expect(acceptedBytes(store, 'records', (n) => `record ${n}`)).toBe(RESERVE_LIVE_BYTES / 2);
    store.apply(del('backlog'));
    expect(acceptedBytes(store, 'records', (n) => `later ${n}`)).toBe(4 * VALUE.length);
  });

  it('can be used up by overwriting a single key, and is available again after a compaction', () => {
    const store = fullStore();
    expect(acceptedBytes(store, 'data', () => 'job')).toBe(RESERVE_WRITTEN_BYTES / 2);
    store.apply(compact(store.machine.revision));
    expect(acceptedBytes(store, 'data', () => 'job')).toBe(RESERVE_WRITTEN_BYTES / 2);
  });

  it('is fully available for a new alarm after the previous alarm was cleared', () => {
    const store = fullStore();
    acceptedBytes(store, 'records', (n) => `first ${n}`);
    store.apply(alarm('clear'));
    expect(store.apply(put('k', 'v', { reserve: 'data' })).writes.map(({ kind }) => kind)).toEqual(['putRevision']);
    store.apply(alarm('raise'));
    expect(acceptedBytes(store, 'records', (n) => `second ${n}`)).toBe(RESERVE_LIVE_BYTES);
  });

  it.each<[string, Command]>([
    ['is cleared', alarm('clear')],
    ['is raised again by an operator', alarm('raise', 1n, false)],
    ['is removed with its member', { kind: 'changeMember', change: 'remove', id: 1n, peerUrls: [] }],
  ])("stays exhausted while one member's alarm is active, even if another member's alarm %s", (_, command) => {
    const store = fullStore();
    acceptedBytes(store, 'records', (n) => `first ${n}`);
    store.apply(alarm('raise', 2n));
    expect(store.apply(command).outcome.ok).toBe(true);
    expect(acceptedBytes(store, 'records', (n) => `second ${n}`)).toBe(0);
    store.restart();
    expect(acceptedBytes(store, 'records', (n) => `third ${n}`)).toBe(0);
  });
});
