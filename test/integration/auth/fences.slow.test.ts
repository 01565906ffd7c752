import { expect, it } from 'vitest';
import { MEMBER } from '../../../server/state/model/caller.ts';
import type { AuthChange, TxnCommand } from '../../../server/state/model/command.ts';
import { SdkCluster } from '../../client/sdk-cluster.ts';

it('a Txn that checks the fencing token of a key requires read permission on that key', async () => {
  const cluster = new SdkCluster(1);
  await cluster.startAll();
  const { auth, kv, node } = cluster.nodes.member(1n);
  const changes: readonly AuthChange[] = [
    { kind: 'addUser', name: 'root', password: '' },
    { kind: 'grantRole', user: 'root', role: 'root' },
    { kind: 'addUser', name: 'writer', password: '' },
    { kind: 'addRole', name: 'writer' },
    { kind: 'grantPermission', role: 'writer', permission: { key: 'k', rangeEnd: '', right: 'write' } },
    { kind: 'grantRole', user: 'writer', role: 'writer' },
    { kind: 'enable', tokenKey: 'key' },
  ];
  for (const change of changes) await cluster.run(auth.change(change, { caller: MEMBER }));
  const caller = node.machine.auth.user('writer')?.login ?? 0;
  const fence: TxnCommand = {
    kind: 'txn',
    compares: [],
    success: [{ kind: 'fence', key: 'k', token: 1 }],
    failure: [],
  };
  await expect(cluster.run(kv.txn(fence, { caller }))).rejects.toMatchObject({
    code: 'PERMISSION_DENIED',
    detail: 'the user "writer" may not read the key "k"',
  });
  expect(node.machine.apply(fence, 0, 0, undefined, caller).outcome.ok).toBe(true);
});
