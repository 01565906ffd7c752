import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createAdmin } from '../../../client/index.ts';
import { expect, it, onTestFinished } from 'vitest';
import { chooseBackupSource } from '../../../ctl/inspect/backup-source.ts';
import { runCtl } from '../fake-host.ts';
import { type FakeMember, FakeMembers } from '../fake-members.ts';

async function choose(...fakes: readonly Partial<FakeMember>[]) {
  const members = await FakeMembers.start(fakes.map((fake, at) => ({ id: BigInt(at + 1), name: `m${at}`, ...fake })));
  const admin = createAdmin(members.addresses, { timeout: 60_000 });
  onTestFinished(() => {
    admin.close();
    members.stop();
  });
  const { endpoint, warning } = await chooseBackupSource(admin, { timeout: 60_000, allowsStale: true });
  return { index: members.addresses.indexOf(endpoint), warning };
}

it('a backup comes from a member that serves linearizable reads', async () => {
  expect(await choose({}, { isDown: true }, { isCurrent: true })).toEqual({ index: 2, warning: undefined });
});

it('a backup during an election has no warning if a leader then confirms the state', async () => {
  expect(await choose({ isCurrent: true, status: { leader: 0n } })).toEqual({ index: 0, warning: undefined });
});

it('with --allow-stale, a backup without a quorum comes from the most advanced voter of the cluster, with a warning', async () => {
  const newest = { status: { raftAppliedIndex: 901n }, look: { leader: 0n, leaderSilenceMs: 40_000n } };
  const learner = { status: { raftAppliedIndex: 902n, isLearner: true } };
  const foreign = { isCurrent: true, status: { header: { clusterId: 7n } } };
  expect(await choose({}, newest, learner, foreign)).toEqual({
    index: 1,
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
