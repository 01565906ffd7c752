/**
 * The first release (commit ab26b6b) does not know feature levels. On data with a raised feature level, it must stop
 * instead of skipping what it cannot interpret.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { encodeCommand } from '../../../server/node/codec/command-codec.js';
import { openDataDirectory } from '../../../server/storage/data-dir/data-directory.js';
import { createEngine } from '../../../server/storage/choose-engine.js';
import { readIdentity } from '../../../server/storage/data-dir/identity.js';
import { openMemberStore } from '../../../server/storage/open-member-store.js';
import { type MemberSpec, memberArguments } from '../../harness/etcd.js';
import { startProcess } from '../../harness/process.js';
import { unpackMembers } from './released-data.js';
import { buildRelease, needsHistory } from './old-release.js';

const timeoutMs = 600_000;
let root = '';

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'quorate-old-release-'));
});
afterEach(() => rm(root, { recursive: true }));

/** Appends a log entry that raises the feature level, and applies it if `isApplied` is set. */
async function raiseLevel({ dataDir }: MemberSpec, isApplied: boolean): Promise<void> {
  const directory = await openDataDirectory(dataDir);
  const { identityFile } = directory;
  const identity = await readIdentity(identityFile);
  if (identity === undefined) throw new Error('the data of a member is needed');
  const engine = createEngine('classic-level', directory.engineLocation('classic-level'));
  const bootstrap = { conf: { voters: [], learners: [] }, members: [] };
  const store = await openMemberStore({ engine, identityFile, identity, bootstrap });
  const { hardState, entries, applied } = await store.load();
  const index = (entries.at(-1)?.index ?? applied.index) + 1;
  const { term } = hardState;
  const data = encodeCommand({ member: 1n, boot: 1, seq: 1 }, { kind: 'raiseLevel', level: 1 });
  await store.save(
    {
      hardState: { ...hardState, commit: index },
      entries: [{ kind: 'normal', index, term, data }],
      ...(isApplied && { state: { writes: [], applied: { ...applied, index, term, level: 1 } } }),
    },
    { sync: true },
  );
  await store.close();
}

it.runIf(needsHistory()).each([
  { where: 'in the log', isApplied: false, code: 7, reason: 'a log entry without a proposal id' },
  { where: 'in the state', isApplied: true, code: 4, reason: 'has format version 2, this release reads 1 only' },
])(
  'the old release ab26b6b refuses to run on a data directory with a newer format version $where',
  { timeout: timeoutMs },
  async ({ isApplied, code, reason }) => {
    const main = await buildRelease('ab26b6b');
    const [spec] = await unpackMembers('one-classic', 1, root);
    if (spec === undefined) throw new Error('one member was unpacked');
    await raiseLevel(spec, isApplied);
    const args = [main, ...memberArguments(spec)];
    const member = await startProcess({ command: process.execPath, args, logFile: spec.logFile });
    expect(await member.exited).toEqual({ code, signal: null });
    expect(member.logTail()).toContain(reason);
  },
);
