/**
 * Evaluates the alert rules on scrapes of a real cluster: none fires while it is healthy, and each fault fires the
 * expected alerts.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { LockRequest, LockResponse, UnlockRequest } from '../../../proto/gen/etcd/lock.ts';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect } from '../../../client/index.ts';
import { Cluster } from '../../harness/cluster.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { RawClient } from '../../harness/raw-client.ts';
import { startRawWatch } from '../../harness/raw-watch.ts';
import { expectAlerts, type MemberScrapes } from './alerts.ts';
import { scrape } from './scrape.ts';

const published = resolve(import.meta.dirname, '../../testdata/monitoring/etcd-alerts.yaml');
const own = resolve(import.meta.dirname, '../../../deploy/monitoring/quorate-alerts.yaml');
const slowDisk = join(tmpdir(), `quorate-slow-disk-${process.pid}`);
const WAIT_MS = 700;
const QUOTA_BYTES = 10_000_000;
/** Latency alerts can fire just because other tests load the machine. */
const SLOW_ANSWERS = ['etcdMemberCommunicationSlow', 'etcdGRPCRequestsSlow'];
const OWN_SLOW = ['QuorateProcessBusy', 'QuorateLeasesRenewedLate'];
const SLOW_DISK = ['QuorateDiskSlow', 'etcdHighCommitDurations', 'etcdHighFsyncDurations'];
const SLOW_MACHINE = [...SLOW_ANSWERS, ...OWN_SLOW, ...SLOW_DISK];

describe.skipIf(!requirePeer('quorate', 'promtool'))('the Prometheus alerts', () => {
  let cluster: Cluster;
  let client: Client;

  beforeAll(async () => {
    process.env['QUORATE_TEST_SLOW_DISK'] = slowDisk;
    const preload = resolve(import.meta.dirname, 'slow-disk.mjs');
    cluster = await Cluster.start({
      program: 'quorate',
      nodeArgs: ['--import', preload],
      extraArgs: ['--election-timeout=3000', `--quota-backend-bytes=${QUOTA_BYTES}`],
    });
    client = await connect(cluster.members.map(({ spec }) => spec.endpoint));
  });
  afterAll(async () => {
    rmSync(slowDisk, { force: true });
    delete process.env['QUORATE_TEST_SLOW_DISK'];
    await client.close({ timeout: 0 });
    await cluster.end();
  });

  /** Scrapes every member before and after `work`. */
  async function during(work: () => Promise<unknown>): Promise<readonly MemberScrapes[]> {
    const scrapeAll = () =>
      Promise.all(cluster.members.map(async ({ isRunning, spec }) => (isRunning ? scrape(spec.endpoint) : undefined)));
    const before = await scrapeAll();
    await work();
    const after = await scrapeAll();
    return cluster.members.map(({ name }, place) => {
      const [first, second] = [before[place], after[place]];
      return { name, scrapes: first !== undefined && second !== undefined ? [first, second] : undefined };
    });
  }

  it('do not fire for blocked Lock calls and idle watches', async () => {
    const endpoint = cluster.members[0]?.spec.endpoint ?? '';
    const raw = new RawClient(endpoint);
    const lock = async (): Promise<Buffer> => {
      const request = LockRequest.encode({ name: Buffer.from('etcd'), lease: 0n }).finish();
      const answer = await raw.call('/v3lockpb.Lock/Lock', request, 60_000);
      if (!answer.ok) throw new Error(answer.text);
      return LockResponse.decode(answer.bytes).key;
    };
    const ignored = (): void => undefined;
    const idle = await startRawWatch(endpoint, { key: Buffer.from('idle') }, ignored);
    const other = await connect(endpoint);
    const seen = await during(async () => {
      const key = await lock();
      const held = await client.mutex('a').acquire();
      const waits = [lock(), other.mutex('a').acquire()] as const;
      (await startRawWatch(endpoint, { key: Buffer.from('closed') }, ignored)).end();
      for (let count = 0; count < 20; count += 1) await client.kv.put('key', `${count}`);
      await delay(WAIT_MS);
      await raw.call('/v3lockpb.Lock/Unlock', UnlockRequest.encode({ key }).finish());
      await held.release();
      await Promise.all(waits);
    });
    idle.end();
    raw.close();
    await other.close({ timeout: 0 });
    await expectAlerts([published, own], seen, { firing: [], ignored: SLOW_MACHINE });
    const timed = seen.flatMap(({ scrapes }) => [...(scrapes?.[1].series.keys() ?? [])]);
    expect(timed.filter((series) => /^grpc_server_handling_seconds.*"Lock"/.test(series))).toEqual([]);
    expect(timed.some((series) => /^grpc_server_handling_seconds.*"Unlock"/.test(series))).toBe(true);
  });

  it('fire for a slow disk', async () => {
    writeFileSync(slowDisk, '');
    const seen = await during(async () => {
      for (let count = 0; count < 3; count += 1) await client.kv.put('key', `${count}`, { timeout: 60_000 });
    });
    rmSync(slowDisk);
    await expectAlerts([published, own], seen, { firing: SLOW_DISK, ignored: [...SLOW_ANSWERS, ...OWN_SLOW] });
  });

  it('fire when the storage quota is exceeded', async () => {
    const seen = await during(async () => {
      // These values compress well, so the files stay far below the quota.
      for (let count = 0; count < 10; count += 1) await client.kv.put(`large/${count}`, 'a'.repeat(QUOTA_BYTES / 10));
      const refused = client.kv.put('key', 'more', { timeout: 60_000 });
      await expect(refused).rejects.toThrow('NO_SPACE');
    });
    // The alert must keep firing even if the rejected client never retries.
    const idle = await during(() => delay(WAIT_MS));
    const { revision } = await client.kv.delete({ prefix: 'large/' });
    await client.kv.compact(revision, { physical: true });
    const ofEtcd = ['etcdDatabaseQuotaLowSpace', 'etcdExcessiveDatabaseGrowth'];
    const firing = ['QuorateNoSpace', 'QuorateSpaceRunsOut', ...ofEtcd];
    await expectAlerts([published, own], seen, { firing, ignored: SLOW_MACHINE });
    await expectAlerts([published, own], idle, { firing, ignored: SLOW_MACHINE });
  });

  it('fire for a member that is down, and then for a lost quorum', async () => {
    const { followers } = await cluster.untilLeadership();
    const [first, second] = followers;
    first?.kill();
    await first?.exited();
    await cluster.untilLeadership();
    const seenByTwo = await during(() => delay(WAIT_MS));
    await expectAlerts([published, own], seenByTwo, {
      firing: ['QuorateMemberDown', 'etcdMembersDown'],
      ignored: SLOW_MACHINE,
    });

    second?.kill();
    await second?.exited();
    const left = cluster.running[0]?.spec.endpoint ?? '';
    const hasLeader = async (): Promise<number | undefined> =>
      (await scrape(left)).series.get('etcd_server_has_leader');
    await expect.poll(hasLeader).toBe(0);
    const seenByOne = await during(() => delay(WAIT_MS));
    const firing = ['QuorateMemberDown', 'QuorateNoLeader'];
    const publishedFiring = ['etcdInsufficientMembers', 'etcdMembersDown', 'etcdNoLeader'];
    await expectAlerts([published, own], seenByOne, {
      firing: [...firing, ...publishedFiring],
      ignored: SLOW_MACHINE,
    });
    const silent = cluster.members.map(({ name }) => ({ name, scrapes: undefined }));
    await expectAlerts([own], silent, { firing });
  });
});
