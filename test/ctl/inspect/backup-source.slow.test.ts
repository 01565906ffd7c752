import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { createAdmin } from '../../../client/index.ts';
import { expect, it, onTestFinished } from 'vitest';
import { runCtl } from '../fake-host.ts';
import { type FakeMember, FakeMembers } from '../fake-members.ts';

/** Downloads a backup with the SDK, and returns the name of the member that sent it. */
async function download(fakes: readonly Partial<FakeMember>[], { allowStale = false, from = -1 } = {}) {
  const members = await FakeMembers.start(fakes.map((fake, at) => ({ id: BigInt(at + 1), name: `m${at}`, ...fake })));
  const admin = createAdmin(members.addresses, { timeout: 60_000 });
  onTestFinished(() => {
    admin.close();
    members.stop();
  });
  const backup = admin.maintenance.backup({ allowStale, endpoint: members.addresses[from] });
  return { name: await text(backup), warning: backup.warning };
}

const LEADERLESS = { status: { leader: 0n }, look: { leader: 0n, leaderSilenceMs: 40_000n } };

it('a backup comes from a member that serves linearizable reads', async () => {
  expect(await download([{}, { isDown: true }, { isCurrent: true }])).toEqual({ name: 'm2', warning: undefined });
});

it('a backup during an election has no warning if a leader then confirms the state', async () => {
  expect(await download([{ isCurrent: true, ...LEADERLESS }])).toEqual({ name: 'm0', warning: undefined });
});

it('the backup of the SDK throws NO_LEADER without a quorum', async () => {
  await expect(download([LEADERLESS, { isDown: true }])).rejects.toMatchObject({
    code: 'NO_LEADER',
    detail: expect.stringMatching(/no quorum confirmed.*no leader for at least 40s/),
  });
});

it('a backup of a named member without a quorum needs allowStale, and never comes from another member', async () => {
  const fakes = [{ isCurrent: true }, LEADERLESS];
  await expect(download(fakes, { from: 1 })).rejects.toMatchObject({ code: 'NO_LEADER' });
  const stale = { name: 'm1', warning: expect.stringContaining('may be stale') };
  expect(await download(fakes, { from: 1, allowStale: true })).toEqual(stale);
});

it('with allowStale, a backup without a quorum comes from the most advanced voter of the cluster, with a warning', async () => {
  const newest = { ...LEADERLESS, status: { raftAppliedIndex: 901n } };
  const learner = { status: { raftAppliedIndex: 902n, isLearner: true } };
  const foreign = { isCurrent: true, status: { header: { clusterId: 7n } } };
  expect(await download([{}, newest, learner, foreign], { allowStale: true })).toEqual({
    name: 'm1',
    warning: expect.stringMatching(/may be stale.*no leader for at least 40s/),
  });
});

it.each(['backup', 'snapshot'])('%s save without a quorum exits with 4, and keeps the file', async (group) => {
  const members = await FakeMembers.start([{ id: 1n, name: 'm0', look: { leader: 0n } }]);
  const folder = mkdtempSync(join(tmpdir(), 'quorate-stale-'));
  onTestFinished(() => {
    members.stop();
    rmSync(folder, { recursive: true });
  });
  const file = join(folder, 'nightly.db');
  writeFileSync(file, 'newer');
  const result = await runCtl([group, 'save', file, `--endpoints=${members.addresses.join()}`, '--timeout=60s']);
  expect(result).toMatchObject({ code: 4, errors: expect.stringMatching(/no quorum confirmed.*--allow-stale/s) });
  expect([readFileSync(file, 'utf8'), readdirSync(folder)]).toEqual(['newer', ['nightly.db']]);
});
