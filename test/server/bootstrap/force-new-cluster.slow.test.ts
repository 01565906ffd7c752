import { describe, expect, it } from 'vitest';
import { forceNewCluster } from '../../../server/bootstrap/force-new-cluster.ts';
import { forcedState } from '../../../server/bootstrap/forced-state.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { rebuildState } from '../../../server/node/apply/rebuild.ts';
import { encodeCommand } from '../../../server/node/codec/command-codec.ts';
import type { Entry } from '../../../server/raft/types.ts';
import type { Command } from '../../../server/state/model/command.ts';
import { StateRebuild } from '../../../server/state/state-rebuild.ts';
import { numberAt, smallRevisionOf } from '../../../server/storage/data-dir/bootstrap-disks.ts';
import { MemoryIdentityFile, readIdentity } from '../../../server/storage/data-dir/identity.ts';
import { EngineError } from '../../../server/storage/engine/engine.ts';
import { clusterTime } from '../state/commands.ts';
import { acquire } from '../state/grant-commands.ts';
import { CrashDisk } from '../storage/crash-disk.ts';
import { hard, MEMBER, openStore } from '../storage/member-kit.ts';

const NOW_MS = Date.UTC(2027, 0);
const encoded = (command: Command) => encodeCommand({ member: MEMBER, boot: 1, seq: 0 }, command);
const UNAPPLIED: readonly Entry[] = [
  {
    kind: 'conf',
    index: 1,
    term: 1,
    data: encoded({ kind: 'changeMember', change: 'add', id: 9n, peerUrls: ['http://m9:2380'] }),
    conf: { voters: [1n, MEMBER], learners: [9n] },
  },
  { kind: 'normal', index: 2, term: 1, data: encoded({ kind: 'leaseGrant', id: 1n, ttlMs: 10_000 }) },
  { kind: 'normal', index: 3, term: 1, data: encoded(acquire('a', 1n)) },
];

/** Creates a member with an unapplied log. The returned function cuts its power, and loads it again. */
async function createMember(entries = UNAPPLIED) {
  const identityFile = new MemoryIdentityFile();
  let disk = new CrashDisk();
  const restart = async (keepUnflushed = 0) => {
    disk = disk.crash({ keepUnflushed });
    const store = await openStore(disk.mount(), { identityFile, name: 'me' });
    const loaded = await store.load();
    const machine = await rebuildState(store);
    const identity = await readIdentity(identityFile);
    if (identity === undefined) throw new Error('no identity');
    const deps = { store, identityFile, identity, loaded, machine, isWanted: true, logger: silentLogger };
    const force = (nowMs = NOW_MS) => forceNewCluster({ ...deps, nowMs, findLivePeer: async () => undefined });
    return { disk, store, loaded, machine, force };
  };
  await (await restart()).store.save({ hardState: hard(1, 1), entries });
  return restart;
}

describe('--force-new-cluster', () => {
  it('also removes members that appear only in unapplied log entries', async () => {
    const restart = await createMember();
    await (await restart()).force();
    const { machine } = await restart();
    expect(machine.members().map(({ id }) => id)).toEqual([MEMBER]);
    expect(machine.removedMembers).toContain(9n);
  });

  it('restarts the duration of an expiring lock, because an extension may be lost', async () => {
    const lock = acquire('a', 0n, { owner: 'checkout', durationMs: 5_000, mayWait: false });
    const commands = [lock, ...[0, 0, 4_900].map((ms) => clusterTime(1, ms))];
    const restart = await createMember(
      commands.map((command, at) => ({ kind: 'normal', index: at + 1, term: 1, data: encoded(command) })),
    );
    await (await restart()).force();
    const { machine } = await restart();
    for (const ms of [4_900, 4_900, 9_900]) machine.apply(clusterTime(2, ms), 2);
    expect(machine.grants.find('a')).toMatchObject({ owner: 'checkout', token: 1 });
    machine.apply(clusterTime(2, 9_901), 2);
    expect(machine.grants.size).toBe(0);
  });

  it('raises the fencing tokens even if the clock shows 1970', async () => {
    const restart = await createMember();
    await (await restart()).force(0);
    expect((await restart()).machine.grants.clock.lastToken).toBeGreaterThan(10 ** 12);
  });

  it('continues above the revisions of lost writes, within 14 digits, and compacts the earlier history', async () => {
    const restart = await createMember();
    await (await restart()).force();
    const revision = smallRevisionOf(numberAt(NOW_MS));
    expect(revision).toBeLessThan(10 ** 14);
    expect((await restart()).machine).toMatchObject({ revision, compactedRevision: revision });
  });

  it.each([
    ['of 15 digits to the clock of a restore', 10 ** 14, NOW_MS, numberAt(NOW_MS)],
    ['by 10^9 if the clock shows 1970', 5, 0, 5 + 10 ** 9],
    ['by 10^9 if it is ahead of the clock', 10 ** 13, NOW_MS, 10 ** 13 + 10 ** 9],
  ])('raises a revision %s', (_, revision, nowMs, expected) => {
    const machine = new StateRebuild({ revision, compactedRevision: revision, level: 0, members: [] }).finish();
    expect(forcedState(machine, [], nowMs).revision).toBe(expected);
  });

  it.each([
    ['flush', 0],
    ['flush', Infinity],
    ['append', 0],
    ['appended', 0],
  ] as const)(
    'raises the tokens once if the flag stays on after a crash at the step %s that keeps %d batches',
    async (step, kept) => {
      const restart = await createMember();
      const first = await restart();
      first.disk.failNext(step, new EngineError('IO', 'power cut'));
      await expect(first.force()).rejects.toThrow('power cut');
      await (await restart(kept)).force();
      await (await restart()).force();
      const { machine, loaded } = await restart();
      expect(machine.grants.clock.lastToken).toBe(numberAt(NOW_MS));
      expect(machine.grants.find('a')).toMatchObject({ token: 1 });
      expect(loaded).toMatchObject({ entries: [], logStart: { index: 4, conf: { voters: [MEMBER] } } });
    },
  );
});
