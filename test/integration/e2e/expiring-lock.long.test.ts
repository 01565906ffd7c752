/** An expiring lock passes through three short-lived processes, while leaders are killed. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../client/index.ts';
import { type Cluster, withCluster } from '../../harness/cluster.ts';
import { requirePeer } from '../../harness/etcd.ts';

const SDK = new URL('../../../dist/client/index.js', import.meta.url).href;
const PATIENT = { timeout: 60_000 };
const [FIRST_MS, EXTENDED_MS] = [300_000, 3_600_000];

/** Evaluates `expression` in a new process, which closes its client and exits. The leader is killed once it has connected. */
async function whileLeaderDies(cluster: Cluster, expression: string): Promise<unknown> {
  const { leader } = await cluster.untilSettled();
  const source = `
    import { connect, extendLock, releaseLock } from '${SDK}';
    const client = await connect(process.argv.slice(1), { timeout: ${PATIENT.timeout} });
    const [name, owner] = ['order/42', 'checkout-17'];
    process.stderr.write('connected');
    console.log(JSON.stringify(await ${expression}));
    await client.close();`;
  const endpoints = cluster.members.map(({ spec }) => spec.endpoint);
  const running = promisify(execFile)(process.execPath, ['--input-type=module', '--eval', source, ...endpoints]);
  onTestFinished(() => void running.child.kill('SIGKILL'));
  running.child.stderr?.once('data', () => leader.kill());
  const { stdout } = await running;
  await leader.exited();
  await leader.start();
  return JSON.parse(stdout);
}

describe.runIf(requirePeer('quorate'))('an expiring lock', () => {
  it('is acquired, extended and released in three processes, and then passes to its waiter', async () => {
    await withCluster({ program: 'quorate' }, async (cluster) => {
      const endpoints = cluster.members.map(({ spec }) => spec.endpoint);
      const client = await connect(endpoints, PATIENT);
      onTestFinished(() => client.close());
      const query = () => client.locks.query({ name: 'order/42' });

      const acquire = `client.mutex(name).tryAcquire({ owner, duration: ${FIRST_MS} }).then(({ token }) => token)`;
      const token = Number(await whileLeaderDies(cluster, acquire));
      const waiting = client.locks.request('order/42', { ttl: 120_000 }, (lock) => lock.token);
      await expect.poll(query, PATIENT).toMatchObject({ held: [{ token, owner: 'checkout-17' }], pending: [{}] });

      expect(await whileLeaderDies(cluster, `extendLock(client, name, { owner, duration: ${EXTENDED_MS} })`)).toBe(
        true,
      );
      const { held, pending } = await query();
      expect([held[0]?.token, pending.length]).toEqual([token, 1]);
      expect(held[0]?.remainingMs).toBeGreaterThan(FIRST_MS);

      expect(await whileLeaderDies(cluster, 'releaseLock(client, name, { owner })')).toBe(true);
      expect(await waiting).toBeGreaterThan(token);
      await client.close();
    });
  });
});
