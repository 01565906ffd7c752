/**
 * Tests `releaseOnDisconnect` with real processes. The TTL exceeds every timeout here, so only a disconnect can end a
 * lease. QUORATE_NIGHTLY=1 restarts the members 20 times, with the default grace period instead of a generous one.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import type * as Sdk from '../../../client/index.ts';
import { type Client, connect, type ConnectOptions } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { Authority } from '../../harness/certificates.ts';
import { createConfig, startServer } from '../../../server/index.ts';
import { type Cluster, withCluster } from '../../harness/cluster.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { FaultProxy } from '../../harness/fault-proxy.ts';
import { isNightly, runs } from '../../harness/seed.ts';

const TTL_MS = 3_600_000;
/** Only the built client can start the renewer thread. */
const BUILT_CLIENT = resolve(import.meta.dirname, '../../../dist/client/index.js');
/** Acquires a lock, waits for the two renewals that bind its lease, and exits with code 3 when it loses the lock. */
const HOLDER = `
  const { endpoints, options, name, grace, outageGrace } = JSON.parse(process.argv[1]);
  const { subscribe } = await import('node:diagnostics_channel');
  const { connect } = await import(${JSON.stringify(BUILT_CLIENT)});
  let renewals = 0;
  const bound = new Promise((done) => subscribe('quorate:lease', ({ kind }) => kind === 'leaseRenewed' && ++renewals === 2 && done()));
  const client = await connect(endpoints, { ...options, connectTimeout: 60_000 });
  const lock = await client.mutex(name).acquire({ ttl: ${TTL_MS}, releaseOnDisconnect: { grace }, outageGrace });
  lock.signal.addEventListener('abort', () => process.exit(3));
  await bound;
  console.log('held');
`;

async function startHolder(
  endpoints: readonly string[],
  name: string,
  options: ConnectOptions,
  grace = 500,
  outageGrace = 0,
): Promise<ChildProcess> {
  const args = [
    '--no-warnings',
    '--input-type=module',
    '-e',
    HOLDER,
    JSON.stringify({ endpoints, options, name, grace, outageGrace }),
  ];
  const holder = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void holder.kill('SIGKILL'));
  const [output] = await Promise.race([once(holder.stdout, 'data'), once(holder, 'exit')]);
  expect(String(output)).toBe('held\n');
  return holder;
}

async function connected(endpoints: readonly string[], options: ConnectOptions = {}): Promise<Client> {
  const client = await connect(endpoints, { logger: silentLogger, timeout: 60_000, ...options });
  onTestFinished(() => client.abandon());
  return client;
}

const endpointsOf = ({ members }: Cluster): string[] => members.map(({ spec }) => spec.endpoint);

describe.runIf(requirePeer('quorate'))('a lock holder with releaseOnDisconnect', () => {
  it.each([
    ['builtin', 'worker'],
    ['grpc-js', 'loop'],
  ] as const)(
    'keeps its lock on SIGSTOP and loses it on SIGKILL, with TLS and auth (gRPC server: %s, leaseRenewer: %s)',
    async (grpcServer, leaseRenewer) => {
      const authority = new Authority();
      const { certFile, keyFile } = authority.issue('member');
      const server = await startServer(
        createConfig({
          'data-dir': ':memory:',
          'listen-client-urls': 'https://127.0.0.1:0',
          'listen-peer-urls': 'http://127.0.0.1:0',
          'cert-file': certFile,
          'key-file': keyFile,
          'grpc-server': grpcServer,
        }),
      );
      onTestFinished(() => server.stop());
      const tls = { caFile: authority.certFile };
      const { admin } = await connected(server.clientUrls, { tls });
      await admin.roles.add('app');
      await admin.roles.grantPermission('app', 'readwrite', { prefix: 'mutex/' });
      for (const user of ['root', 'app']) {
        await admin.users.add(user, 'secret');
        await admin.users.grantRole(user, user);
      }
      await admin.auth.enable();
      const options = { tls, auth: { user: 'app', password: 'secret' } };
      const holder = await startHolder(server.clientUrls, 'a', { ...options, leaseRenewer });
      const mutex = (await connected(server.clientUrls, options)).mutex('a');
      holder.kill('SIGSTOP');
      await delay(1_500);
      expect(await mutex.tryAcquire()).toBeNull();
      const killedAt = performance.now();
      holder.kill('SIGKILL');
      await mutex.acquire({ timeout: isNightly ? 1_000 : 60_000 });
      expect(performance.now() - killedAt).toBeGreaterThanOrEqual(500);
    },
  );

  it('is counted in the disconnected-leases metric if killed, and loses its lock if the only member dies', () =>
    withCluster({ program: 'quorate', size: 1 }, async (cluster) => {
      const endpoints = endpointsOf(cluster);
      const survivor = await startHolder(endpoints, 'a', { leaseRenewer: 'worker' });
      (await startHolder(endpoints, 'b', {})).kill('SIGKILL');
      const metrics = async (): Promise<string> => (await fetch(`http://${endpoints[0]}/metrics`)).text();
      await expect.poll(metrics).toContain('\nquorate_leases_disconnected_total 1\n');
      cluster.members[0]?.kill();
      await expect.poll(() => survivor.exitCode).toBe(3);
    }));

  it('keeps its lock through rolling restarts and leader kills', () =>
    withCluster({ program: 'quorate' }, async (cluster) => {
      const endpoints = endpointsOf(cluster);
      const grace = isNightly ? 500 : 30_000;
      const renewers = ['loop', 'loop', 'worker'] as const;
      const holders = await Promise.all(
        renewers.map((leaseRenewer, at) => startHolder(endpoints, `${at}`, { leaseRenewer }, grace)),
      );
      const client = await connected(endpoints);
      const firstId =
        (await client.admin.members.list()).find(({ name }) => name === cluster.members[0]?.name)?.id ?? '';
      for (let round = 1; round <= runs({ always: 1, nightly: 20 }); round += 1) {
        for (const member of cluster.members) {
          await member.stop();
          await member.start();
          await cluster.untilSettled();
        }
        // The restarts have moved all keepalive streams to the first member. Its death as the leader is the hardest case.
        await client.admin.members.moveLeader(firstId);
        const { leader } = await cluster.untilSettled();
        leader.kill();
        await leader.exited();
        await cluster.untilLeadership();
        await leader.start();
        await cluster.untilSettled();
        for (const [at, { exitCode }] of holders.entries())
          expect([round, exitCode, await client.mutex(`${at}`).tryAcquire()]).toEqual([round, null, null]);
      }
      if (!isNightly) return;
      for (const [at, holder] of holders.entries()) {
        holder.kill('SIGKILL');
        await client.mutex(`${at}`).acquire({ timeout: 1_000 });
      }
    }));
});

describe.runIf(requirePeer('quorate'))('a lock holder with releaseOnDisconnect and outageGrace', () => {
  const OUTAGE_GRACE_MS = 600_000;
  /** The TTL applies to a holder that dies while it binds its lease to the second member. No event reports that step. */
  const PAIRING_MS = 3_000;

  it.each(['loop', 'worker'] as const)(
    'outlasts a crash of all members, and is replaced by a standby after SIGKILL (leaseRenewer: %s)',
    (leaseRenewer) =>
      withCluster({ program: 'quorate' }, async (cluster) => {
        const endpoints = endpointsOf(cluster);
        const survivor = await startHolder(endpoints, 'a', { leaseRenewer }, 500, OUTAGE_GRACE_MS);
        await Promise.all(cluster.members.map((member) => (member.kill(), member.exited())));
        await delay(2_000);
        await Promise.all(cluster.members.map((member) => member.start()));
        await cluster.untilSettled();
        const standby = await connected(endpoints);
        const holder = await startHolder(endpoints, 'b', { leaseRenewer }, 500, OUTAGE_GRACE_MS);
        const acquiring = standby.mutex('b').acquire({ timeout: 60_000 });
        await delay(PAIRING_MS);
        const killedAt = performance.now();
        holder.kill('SIGKILL');
        await acquiring;
        const takeoverMs = performance.now() - killedAt;
        expect(takeoverMs).toBeGreaterThanOrEqual(1_000);
        if (isNightly) expect(takeoverMs).toBeLessThan(2_000);
        expect([survivor.exitCode, await standby.mutex('a').tryAcquire()]).toEqual([null, null]);
      }),
  );

  it.each(['loop', 'worker'] as const)(
    'outlasts a blocked event loop, and is at risk when an unseen close ends its lease (leaseRenewer: %s)',
    (leaseRenewer) =>
      withCluster({ program: 'quorate', size: 1 }, async (cluster) => {
        const sdk = (await import(BUILT_CLIENT)) as typeof Sdk;
        const [endpoint = ''] = endpointsOf(cluster);
        const proxy = await FaultProxy.start(endpoint);
        onTestFinished(() => proxy.stop());
        const holder = await sdk.connect(proxy.endpoint, { leaseRenewer, logger: silentLogger });
        onTestFinished(() => holder.abandon());
        const options = { ttl: TTL_MS, releaseOnDisconnect: true, outageGrace: OUTAGE_GRACE_MS };
        const lock = await holder.mutex('a').acquire(options);
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2_000);
        await sdk.whenHeld(lock);
        const standby = await connected([endpoint]);
        const acquiring = standby.mutex('a').acquire({ timeout: 60_000 });
        await delay(PAIRING_MS);
        proxy.rejectUnseen();
        await acquiring;
        expect(() => lock.assertHeld()).toThrow(expect.objectContaining({ code: 'LEASE_AT_RISK' }));
        expect(lock.signal.aborted).toBe(false);
      }),
  );
});

describe('the client warns that releaseOnDisconnect has no effect', () => {
  async function expectWarning(endpoint = ''): Promise<void> {
    const warnings: string[] = [];
    const client = await connected([endpoint], {
      logger: { ...silentLogger, warn: (text) => void warnings.push(text) },
    });
    const lease = await client.lease.grant({ ttl: TTL_MS, releaseOnDisconnect: true });
    await expect.poll(() => warnings.join()).toContain('releaseOnDisconnect has no effect');
    expect(lease.state).toBe('held');
    await client.close();
  }

  it.runIf(requirePeer('etcd 3.4'))('if the server is etcd', () =>
    withCluster({ program: 'etcd 3.4', size: 1 }, (cluster) => expectWarning(endpointsOf(cluster)[0])),
  );
});
