/** Tests `outageGrace` with real members: in the renewer thread, and with etcd. */
import { describe, it, vi } from 'vitest';
import { connect, whenHeld } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { withCluster } from '../../harness/cluster.ts';
import { requirePeer } from '../../harness/etcd.ts';

describe.runIf(requirePeer('etcd 3.4', 'quorate')).concurrent('a lease with outageGrace', () => {
  it.for([
    { program: 'quorate', leaseRenewer: 'worker', warnings: 0 },
    { program: 'quorate', leaseRenewer: 'loop', warnings: 0 },
    { program: 'etcd 3.4', leaseRenewer: 'loop', warnings: 1 },
  ] as const)(
    'outlasts a restart of $program with the renewer $leaseRenewer',
    { timeout: 600_000 },
    async ({ program, leaseRenewer, warnings }, { expect }) => {
      await withCluster({ program }, async (cluster) => {
        const stop = () => Promise.all(cluster.members.map((member) => (member.kill(), member.exited())));
        const start = () => Promise.all(cluster.members.map((member) => member.start()));
        const warn = vi.fn<(text: string) => void>();
        const endpoints = cluster.members.map(({ spec }) => spec.endpoint);
        const client = await connect(endpoints, { leaseRenewer, timeout: 30_000, logger: { ...silentLogger, warn } });
        try {
          const grant = () => client.lease.grant({ ttl: 10_000, outageGrace: 300_000 });
          const [lease] = await Promise.all([grant(), grant()]);
          await client.kv.put('present', '', { lease });
          const lock = program === 'quorate' ? await client.mutex('a').acquire({ lease }) : undefined;
          await stop();
          await expect.poll(() => lease.state, { timeout: 60_000 }).toBe('atRisk');
          await start();
          await whenHeld(lock ?? lease);
          expect(await client.kv.get('present')).toMatchObject({ lease: lease.id });
          expect(warn.mock.calls.filter(([text]) => text.includes('only in this client'))).toHaveLength(warnings);
        } finally {
          await client.close();
        }
      });
    },
  );
});
