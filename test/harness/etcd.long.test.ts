import { existsSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { requirePeer, startMembers, useMembers } from './etcd.ts';
import { RawClient } from './raw-client.ts';

describe.skipIf(!requirePeer('etcd'))('the test harness for etcd processes', () => {
  const cluster = useMembers('etcd', 3);

  it('starts a cluster that serves at every endpoint', async () => {
    for (const endpoint of cluster().endpoints) {
      const client = new RawClient(endpoint);
      expect(await client.call('/etcdserverpb.KV/Range', Buffer.from('\x0a\x01a', 'latin1'))).toMatchObject({
        ok: true,
      });
      client.close();
    }
  });

  it('returns a gRPC error as a value instead of throwing', async () => {
    const client = new RawClient(cluster().endpoints[0] ?? '');
    expect(await client.call('/etcdserverpb.KV/Range', Buffer.alloc(0))).toEqual({
      ok: false,
      code: 3,
      text: 'etcdserver: key is not provided',
    });
    client.close();
  });

  it('restarts a member on its data', async () => {
    const before = cluster().members[1];
    await cluster().restart(1);
    expect(before?.process.exit()).toEqual({ code: null, signal: 'SIGKILL' });
    expect(cluster().members[1]?.spec).toEqual(before?.spec);
    expect(cluster().members[1]?.process.exit()).toBeUndefined();
  });

  it('stops the processes and deletes their data directories', async () => {
    const single = await startMembers('etcd', 1);
    await single.stop();
    expect(single.members.map((member) => member.process.exit())).toEqual([{ code: null, signal: 'SIGTERM' }]);
    expect(single.members.map((member) => existsSync(member.spec.dataDir))).toEqual([false]);
  });
});
