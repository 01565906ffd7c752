/** Leases whose renewals come from a thread, in processes whose main loop is blocked. Runs what was built. */
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import type * as Client from '../../../../client/index.ts';
import { withCluster } from '../../../harness/cluster.ts';
import { requirePeer, useMembers } from '../../../harness/etcd.ts';
import { aborted } from '../../fixture.ts';

const run = promisify(execFile);
const client = resolve(import.meta.dirname, '../../../../dist/client/index.js');

/** Grants a lease of 6 s, blocks the loop after the first renewal, and prints the state of the lease. */
const program = `
  const [, endpoint, renewer, blockMs] = process.argv;
  const { channel } = await import('node:diagnostics_channel');
  const { connect } = await import(${JSON.stringify(client)});
  const client = await connect(endpoint, { leaseRenewer: renewer });
  const pause = (ms) => new Promise((done) => setTimeout(done, ms));
  const lease = await client.lease.grant({ ttl: 6_000 });
  await client.kv.put(lease.id, 'v', { lease });
  await new Promise((done) => channel('quorate:lease').subscribe(({ kind }) => kind === 'leaseRenewed' && done()));
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(blockMs));
  const rightAfter = lease.state;
  await pause(300);
  const later = lease.state;
  await pause(2_000);
  const exists = (await client.kv.get(lease.id)) !== null;
  console.log(JSON.stringify({ rightAfter, later, isAborted: lease.signal.aborted, exists }));
  await client.close();
`;

describe.skipIf(!requirePeer('etcd 3.4', 'quorate')).concurrent('a client with a blocked event loop', () => {
  const cluster = useMembers('etcd 3.4', 1);

  const afterBlock = async (renewer: 'loop' | 'worker', blockMs: number): Promise<unknown> => {
    const args = ['--input-type=module', '-e', program, cluster().endpoints[0] ?? '', renewer, String(blockMs)];
    const { stdout } = await run(process.execPath, args, { timeout: 60_000 });
    return JSON.parse(stdout);
  };

  it('loses a lease that is renewed on the event loop, and reports the loss at once', async () => {
    expect(await afterBlock('loop', 6_600)).toEqual({
      rightAfter: 'lost',
      later: 'lost',
      isAborted: true,
      exists: false,
    });
  });

  it('keeps a lease that is renewed in a worker thread', async () => {
    expect(await afterBlock('worker', 5_400)).toEqual({
      rightAfter: 'held',
      later: 'held',
      isAborted: false,
      exists: true,
    });
  });

  it('loses even a lease that is renewed in a worker thread if the loop is blocked for too long', async () => {
    expect(await afterBlock('worker', 14_000)).toEqual({
      rightAfter: 'lost',
      later: 'lost',
      isAborted: true,
      exists: false,
    });
  });
});

it.skipIf(!requirePeer('quorate')).concurrent('the lease renewal thread fails over to discovered members', async () => {
  const { connect } = (await import(client)) as typeof Client;
  await withCluster({ program: 'quorate' }, async (cluster) => {
    const [named] = cluster.members;
    if (named === undefined) throw new Error('a cluster without members');
    const user = await connect(named.spec.endpoint, { leaseRenewer: 'worker' });
    const lease = await user.lease.grant({ ttl: 3_000 });
    named.process.signal('SIGKILL');
    await named.exited();
    await user.kv.put('k', 'v');
    await new Promise((done) => setTimeout(done, 8_000));
    expect(lease.state).toBe('held');
    await user.close();
  });
});

it.skipIf(!requirePeer('quorate')).concurrent(
  'revoking an ended lease does not stop the renewals of a newer one',
  async () => {
    const { connect } = (await import(client)) as typeof Client;
    await withCluster({ program: 'quorate', size: 1 }, async (cluster) => {
      const user = await connect(cluster.members[0]?.spec.endpoint, { leaseRenewer: 'worker' });
      try {
        const ended = await user.lease.grant({ ttl: 3_000 });
        await user.lease.revoke(ended.id);
        await aborted(ended.signal);
        // One of these leases reuses the slot of the lost one in the thread's table.
        const newer = [await user.lease.grant({ ttl: 6_000 }), await user.lease.grant({ ttl: 6_000 })];
        await ended.revoke();
        await new Promise((done) => setTimeout(done, 6_000));
        expect(newer.map(({ state }) => state)).toEqual(['held', 'held']);
      } finally {
        await user.close();
      }
    });
  },
);
