/** Operator mistakes that could leave two clusters or histories at the same addresses, with real members. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MaintenanceDefinition } from '../../proto/gen/etcd/maintenance.ts';
import { afterAll, beforeAll, describe, it, type TestContext } from 'vitest';
import { connect } from '../../client/index.ts';
import { createConfig } from '../../server/config/config.ts';
import type { RunningServer } from '../../server/host/running-server.ts';
import { importEtcd } from '../../server/import-etcd.ts';
import { silentLogger } from '../../server/lib/logger.ts';
import { termFloorAt } from '../../server/node/options.ts';
import { restore } from '../../server/restore.ts';
import { startServer } from '../../server/server.ts';
import { runCtl } from '../ctl/fake-host.ts';
import { ALONE, machines as machinesWith, NAMES, read, url, write, writeUnderLock } from './machines.ts';
import { callMember, changeMembership, idOf, memberAdd, memberRemove } from './members-client.ts';
import { backUp } from './restoring.ts';

const root = await mkdtemp(join(tmpdir(), 'quorate-two-clusters-'));
const backup = join(root, 'backup.db');
const NO_WAIT = '--wait-for-majority=false';
const machines = (context: TestContext) => machinesWith(context, backup);

/** Uses Status, because a member that has just joined is still a learner, which lists no members. */
const clusterOf = async (server: RunningServer) =>
  (await callMember(server, MaintenanceDefinition.methods.status, {})).header?.clusterId;
const metrics = async (base?: string): Promise<string> => (await fetch(`${base}/metrics`)).text();

beforeAll(async () => {
  const any = 'http://127.0.0.1:0';
  const source = await startServer(
    createConfig({ 'data-dir': join(root, 'source'), 'listen-client-urls': any, 'listen-peer-urls': any }),
  );
  await write(source, 'saved');
  await writeFile(backup, await backUp(source));
  await source.stop();
});
afterAll(() => rm(root, { recursive: true, force: true }));

describe.concurrent('a restored cluster (provisional until a majority of its members has joined)', {
  timeout: 120_000,
}, () => {
  it('stops to avoid split brain if a majority of the original cluster is running', async (context) => {
    const [{ expect }, site] = [context, await machines(context)];
    await site.runOriginal();
    await site.restore('a', [site.listed, NO_WAIT]);
    const a = await site.start('a');
    expect(await metrics(a.clientUrls[0])).toContain('quorate_cluster_provisional 1');
    expect(site.logs.a).toMatch(/is provisional .*failed probes: b: .*ECONNREFUSED.*; c: .*ECONNREFUSED/);
    await site.start('b');
    await site.logged('a', 'peer refused');
    await write(a, 'provisional');
    const c = await site.start('c');
    expect(await a.done).toBe('clusterConflict');
    expect(await read(c)).toBe('original');
    const confirm = { 'confirm-cluster': /--confirm-cluster=(\w+), and add/.exec(site.logs.a)?.[1] };
    await expect(site.start('a', confirm)).rejects.toMatchObject({ reason: 'clusterConflict' });
    await site.stop('b', 'c');
    await expect(site.start('a', { 'confirm-cluster': 'abc' })).rejects.toMatchObject({ reason: 'clusterConflict' });
    expect(site.logs.a).toContain('confirm-cluster is ignored');
    const metricsUrl = await url();
    void site.start('a', { 'listen-metrics-urls': metricsUrl });
    await site.logged('a', 'stopped to prevent two clusters');
    expect(await metrics(metricsUrl)).toContain('quorate_cluster_conflict 1');
    expect((await fetch(`${metricsUrl}/readyz`)).ok).toBe(false);
    await site.stop('a');
    const kept = await site.start('a', confirm);
    expect(await read(kept)).toBe('provisional');
    expect(await metrics(kept.clientUrls[0])).toContain('quorate_cluster_provisional 0');
    await Promise.all([site.start('b'), site.start('c')]);
    await site.logged('a', 'two clusters accept writes');
    const doctor = await runCtl(['doctor', '-o', 'raw', `--endpoints=${kept.clientUrls[0]}`, '--timeout=60s']);
    expect(doctor).toMatchObject({ code: 1, output: expect.stringContaining('critical other-cluster') });
    expect(await metrics(kept.clientUrls[0])).toContain('quorate_cluster_conflict 1');
    await site.stop('b', 'c');
    await expect.poll(() => metrics(kept.clientUrls[0]), { timeout: 30_000 }).toContain('quorate_cluster_conflict 0');
  });

  it('stops when the original cluster connects, even if the restore did not list the original members', async (context) => {
    const [{ expect }, site] = [context, await machines(context)];
    await site.runOriginal();
    await site.restore('a', []);
    const a = await site.start('a', ALONE);
    const [b] = await Promise.all([site.start('b'), site.start('c')]);
    expect(await a.done).toBe('clusterConflict');
    await site.erase('a');
    await read(b);
    await changeMembership(b, memberRemove, { ID: await idOf(b, site.urls.a) });
    expect(await read(await site.add('a', b))).toBe('original');
  });

  it('accepts writes with one of three members, and stops being provisional when a second one joins', async (context) => {
    const [{ expect }, site] = [context, await machines(context)];
    for (const name of ['a', 'c'] as const) await site.restore(name, [site.listed, NO_WAIT]);
    await write(await site.start('c'), 'provisional');
    expect(await read(await site.start('a'))).toBe('provisional');
    await site.logged('c', 'no longer provisional');
    await site.stop('c');
    expect(await site.identity('c')).not.toHaveProperty('guard');
  });

  it('is reported as provisional in the metrics of a member that joins before there is a majority', async (context) => {
    const [{ expect }, site] = [context, await machines(context)];
    await site.restore('a', [`${site.listed},d=${await url()},e=${await url()}`, NO_WAIT]);
    const a = await site.start('a');
    const b = await site.add('b', a);
    expect(await metrics(b.clientUrls[0])).toContain('quorate_cluster_provisional 1');
    await site.add('c', a);
    for (const name of NAMES) await site.logged(name, 'no longer provisional');
  });
});

describe.concurrent('a restore waits for a majority by default', { timeout: 120_000 }, () => {
  it('the restored member never serves while a majority of the original cluster runs', async (context) => {
    const site = await machines(context);
    await site.runOriginal();
    await site.restore('a', [site.listed]);
    void site.start('a');
    await site.logged('a', 'only 1 of 3 members');
    await Promise.all([site.start('b'), site.start('c')]);
    await site.logged('a', 'b: belongs to another cluster');
    context.expect(site.logs.a).not.toContain('serving');
  });

  it.for(['flags', 'DNS'])(
    'the cluster serves once two of its three members are restored (member list from %s)',
    async (source, context) => {
      const [{ expect }, site] = [context, await machines(context)];
      for (const name of ['b', 'c'] as const) await site.restore(name, source === 'DNS' ? [] : [site.listed]);
      const flags = source === 'DNS' ? { ...ALONE, 'discovery-srv': 'example.test' } : {};
      const first = site.start('b', flags);
      await site.logged('b', 'only 1 of 3 members');
      const [b, c] = await Promise.all([first, site.start('c', flags)]);
      expect(await clusterOf(b)).toBe(await clusterOf(c));
      expect(await read(c)).toBe('saved');
    },
  );

  it('the restored member serves if it forms a majority with an empty peer that is waiting to join', async (context) => {
    const site = await machines(context);
    await site.runOriginal();
    await site.restore('a', [site.listed]);
    await site.erase('b');
    await site.start('c');
    void site.start('b');
    await site.logged('b', 'waiting to join');
    context.expect(await read(await site.start('a'))).toBe('saved');
  });
});

describe.concurrent('split-brain protection', { timeout: 120_000 }, () => {
  it('separately restored members form a single cluster if --initial-cluster lists all of them at startup', async (context) => {
    const site = await machines(context);
    for (const name of NAMES) await site.restore(name, []);
    const servers = await Promise.all(NAMES.map((name) => site.start(name)));
    context.expect(new Set(await Promise.all(servers.map(clusterOf))).size).toBe(1);
  });

  it('a member imported from etcd refuses to start if --initial-cluster differs from the imported members', async (context) => {
    const [{ expect }, site] = [context, await machines(context)];
    await site.restore('a', [], importEtcd);
    await expect(site.start('a')).rejects.toThrow(
      'imported for the members ["a"], but the flags of this start name ["a","b","c"]',
    );
    expect(await read(await site.start('a', ALONE))).toBe('saved');
  });

  it('a member imported from etcd tolerates a stale --initial-cluster if --initial-cluster-state=existing', async (context) => {
    const site = await machines(context);
    await site.restore('a', [site.listed, NO_WAIT], importEtcd);
    const stale = `a=${site.urls.a},x=${await url()},y=${await url()}`;
    const a = await site.start('a', { 'initial-cluster': stale, 'initial-cluster-state': 'existing' });
    context.expect(await read(a)).toBe('saved');
  });

  it('a wiped member that bootstrapped a new cluster stops when a peer from its old cluster connects', async (context) => {
    const [{ expect }, site] = [context, await machines(context)];
    const first = await site.start('a', ALONE);
    const earlier = await clusterOf(await site.add('b', first));
    await site.stop('a', 'b');
    await site.erase('a');
    const second = await site.start('a', ALONE);
    expect(await clusterOf(second)).not.toBe(earlier);
    await site.start('b');
    expect(await second.done).toBe('clusterConflict');
  });

  it('a wiped member without --initial-cluster detects that its restored cluster is still running', async (context) => {
    const site = await machines(context);
    await site.restore('a', []);
    await site.add('b', await site.start('a', ALONE));
    await site.stop('a');
    await site.erase('a');
    void site.start('a', ALONE);
    // A busy machine can delay the peer's connection until after the bootstrap.
    await context.expect
      .poll(() => site.logs.a, { timeout: 30_000 })
      .toMatch(/the cluster knows this member|prevent two clusters/);
  });

  it('a wiped member without --initial-cluster detects the cluster that has removed and re-added it', async (context) => {
    const site = await machines(context);
    const a = await site.start('a', ALONE);
    const b = await site.add('b', a);
    await site.add('c', a);
    await site.stop('a');
    await site.erase('a');
    await write(b, 'grown');
    await changeMembership(b, memberRemove, { ID: await idOf(b, site.urls.a) });
    await changeMembership(b, memberAdd, { peerURLs: [site.urls.a], isLearner: false });
    void site.start('a', ALONE);
    await context.expect
      .poll(() => site.logs.a, { timeout: 30_000 })
      .toMatch(/the cluster knows this member|prevent two clusters/);
  });

  it('separately restored members form a single cluster if DNS discovery lists all of them', async (context) => {
    const site = await machines(context);
    for (const name of NAMES) await site.restore(name, []);
    const servers = await Promise.all(
      NAMES.map((name) => site.start(name, { ...ALONE, 'discovery-srv': 'example.test' })),
    );
    context.expect(new Set(await Promise.all(servers.map(clusterOf))).size).toBe(1);
  });

  it("a client's write is not dropped as a duplicate after another cluster takes over its endpoint", async (context) => {
    const site = await machines(context);
    const endpoint = await url();
    const flags = { ...ALONE, 'listen-client-urls': endpoint };
    await site.start('a', flags);
    const client = await connect(endpoint, { logger: silentLogger, timeout: 30_000 });
    context.onTestFinished(() => client.close({ timeout: 0 }));
    for (let count = 0; count < 5; count += 1) await client.kv.put('k', 'first');
    // Both clusters give their first client the same session ID.
    for (const name of ['b', 'a'] as const) {
      await site.stop('a', 'b');
      const server = await site.start(name, flags);
      await client.kv.get('k');
      await client.kv.put('k', name);
      context.expect(await read(server)).toBe(name);
    }
  });

  it('a member keeps serving if an unrelated cluster adds its peer URL by mistake', async (context) => {
    const site = await machines(context);
    const [a, b] = await Promise.all([site.start('a', ALONE), site.start('b', ALONE)]);
    await changeMembership(b, memberAdd, { peerURLs: [site.urls.a], isLearner: true });
    // The log is throttled, so a second line follows many refused connections.
    await context.expect.poll(() => site.logs.a.split('peer refused').length, { timeout: 30_000 }).toBeGreaterThan(2);
    await write(a, 'still serving');
  });
});

describe.concurrent('a member on a restored volume', () => {
  it('reports the loss of a later lock to a holder whose worker thread still renews the lease', async (context) => {
    const site = await machines(context);
    const flags = { ...ALONE, 'listen-client-urls': await url() };
    await site.start('a', flags);
    // The thread needs the compiled SDK.
    const built: { connect: typeof connect } = createRequire(import.meta.url)('../../dist/cjs/client/index.js');
    const client = await built.connect(flags['listen-client-urls'], {
      logger: silentLogger,
      timeout: 30_000,
      leaseRenewer: 'worker',
    });
    context.onTestFinished(() => client.close({ timeout: 0 }));
    const older = await client.mutex('older').acquire({ ttl: 120_000 });
    await site.stop('a');
    const restoreCopy = await site.copy('a');
    await site.start('a', flags);
    const later = await client.mutex('later').acquire({ ttl: 120_000 });
    await site.stop('a');
    await restoreCopy();
    await site.start('a', flags);
    await context.expect.poll(() => [older.state, later.state], { timeout: 30_000 }).toEqual(['held', 'lost']);
  });

  it('continues above all fencing tokens and revisions after the steps of the runbook', async (context) => {
    const { expect } = context;
    const site = await machines(context);
    await site.runOriginal();
    const restoreCopy = await site.copy('a');
    const [, original] = await Promise.all([site.start('a'), site.start('b')]);
    const lost = await writeUnderLock(original);
    await site.stop(...NAMES);
    await Promise.all([restoreCopy(), site.erase('b')]);

    const forced = await site.start('a', { 'force-new-cluster': true });
    await site.logged('a', 'fencing tokens continue above');
    const { token, revision } = await writeUnderLock(forced);
    expect(revision).toBeGreaterThan(lost.revision);
    expect(token).toBeGreaterThan(lost.token);
    expect(await writeUnderLock(await site.add('b', forced))).toMatchObject({ token: token + 1 });

    const file = join(root, 'forced.db');
    await writeFile(file, await backUp(forced));
    await site.stop(...NAMES);
    await site.restore('a', [], restore, file);
    const restored = await writeUnderLock(await site.start('a', ALONE));
    expect(restored.token).toBeGreaterThan(token + 1);
    expect(restored.revision).toBeGreaterThan(revision + 10 ** 9);
  });

  it('stays out with a newer copy than the majority, until the operator chooses its history', async (context) => {
    const { expect } = context;
    const site = await machines(context);
    await site.runOriginal();
    const restores = [await site.copy('a'), await site.copy('b')];
    const [, later] = await Promise.all([site.start('b'), site.start('c')]);
    await write(later, 'only in the newest copy');
    await site.stop('b');
    const { raftTerm } = await callMember(later, MaintenanceDefinition.methods.status, {});
    await site.stop('c');
    // A real restore takes longer than the clock needs to pass the last term.
    await expect.poll(() => termFloorAt(Date.now())).toBeGreaterThan(Number(raftTerm) + 1);
    for (const restoreCopy of restores) await restoreCopy();
    const [a] = await Promise.all([site.start('a'), site.start('b')]);
    await write(a, 'acknowledged');

    expect(await (await site.start('c')).done).toBe('clusterConflict');
    expect(site.logs.c).toContain('quoratectl members replace');
    expect(await site.identity('c')).toMatchObject({ formatVersion: 6, logFault: 'otherHistory' });
    await expect(site.start('c')).rejects.toMatchObject({ reason: 'clusterConflict' });
    site.start('c', { 'listen-metrics-urls': 'http://127.0.0.1:0' }).catch(() => undefined);
    const doctor = async () => (await runCtl([`--endpoints=${a.clientUrls.join()}`, 'doctor', '-o', 'raw'])).output;
    await expect.poll(doctor).toContain('critical other-history');
    expect(await read(a)).toBe('acknowledged');

    await site.stop(...NAMES);
    expect(await read(await site.start('c', { 'force-new-cluster': true }))).toBe('only in the newest copy');
    expect(await site.identity('c')).not.toHaveProperty('logFault');
  });
});

describe('a member that returns with the data after the initial members have bootstrapped again', () => {
  it('is reported until it stops, and the new cluster keeps serving', { timeout: 120_000 }, async (context) => {
    const { expect } = context;
    const site = await machines(context);
    const initial = { 'initial-cluster': `a=${site.urls.a},b=${site.urls.b}` };
    const bootstrap = () => Promise.all([site.start('a', initial), site.start('b', initial)]);
    const [first] = await bootstrap();
    await write(first, 'earlier');
    await site.add('c', first);
    await site.stop(...NAMES);
    await Promise.all([site.erase('a'), site.erase('b')]);
    const [a] = await bootstrap();
    const doctor = async () => (await runCtl(['doctor', '-o', 'raw', `--endpoints=${a.clientUrls[0]}`])).output;
    const page = () => metrics(a.clientUrls[0]);
    await write(a, 'later');
    expect(await page()).toContain('quorate_cluster_conflict 0');

    await site.start('c');
    await site.logged('a', 'a peer has the data of another cluster');
    await expect.poll(page, { timeout: 30_000 }).toContain('quorate_cluster_conflict 1');
    await expect.poll(doctor, { timeout: 30_000 }).toContain('critical data-left-behind');
    expect(await read(a)).toBe('later');

    await site.stop('c');
    await expect.poll(page, { timeout: 30_000 }).toContain('quorate_cluster_conflict 0');
    await expect.poll(doctor, { timeout: 30_000 }).not.toContain('data-left-behind');
  });
});
