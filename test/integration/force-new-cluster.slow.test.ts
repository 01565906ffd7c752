import { expect, it } from 'vitest';
import { silentLogger } from '../../server/lib/logger.js';
import { decodeCommand } from '../../server/node/codec/command-codec.js';
import { commandsIn } from '../../server/node/codec/entry-batch.js';
import type { Entry } from '../../server/raft/types.js';
import { MemoryDisk } from '../../server/storage/engine/memory-disk.js';
import { MemoryEngine } from '../../server/storage/engine/memory-engine.js';
import { MemoryIdentityFile, readIdentity } from '../../server/storage/data-dir/identity.js';
import { forceNewCluster } from '../../server/bootstrap/force-new-cluster.js';
import { hard, MEMBER, openStore, SYNC } from '../server/storage/member-kit.js';

it('--force-new-cluster also removes members that appear only in unapplied log entries', async () => {
  const identityFile = new MemoryIdentityFile();
  const store = await openStore(new MemoryEngine(new MemoryDisk()), { identityFile });
  const found = await store.load();
  const conf = { voters: [1n, MEMBER], learners: [9n] };
  const entries: readonly Entry[] = [{ kind: 'conf', index: 1, term: 1, data: Buffer.alloc(0), conf }];
  await store.save({ hardState: hard(1, 1), entries }, SYNC);
  const identity = await readIdentity(identityFile);
  if (identity === undefined) throw new Error('no identity');
  const alone = await forceNewCluster({
    store,
    identityFile,
    identity,
    loaded: { ...found, hardState: hard(1, 1), entries },
    members: [1n, MEMBER],
    isWanted: true,
    findLivePeer: async () => undefined,
    logger: silentLogger,
  });
  const commands = alone.entries
    .slice(1)
    .flatMap(({ data }) => [...commandsIn(data)].map((one) => decodeCommand(one).command));
  expect(commands.map((command) => (command.kind === 'changeMember' ? command.id : command.kind))).toEqual([
    'raiseLevel',
    1n,
    9n,
  ]);
});
