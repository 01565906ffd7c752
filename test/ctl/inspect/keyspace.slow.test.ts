/** The commands that use a member's Keyspace service, and their fallbacks for members without it. */
import { type Client, connect, put, revision as revisionOf } from '../../../client/index.ts';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { QuorateError } from '../../../server/lib/quorate-error.ts';
import { createConfig, type RunningServer, startServer } from '../../../server/index.ts';
import {
  KeyspaceMember,
  USAGE_CALL_SLICES,
  USAGE_SCANS_MAX,
  USAGE_SLICE_VERSIONS,
} from '../../../server/member/keyspace-member.ts';
import { AS_MEMBER, SERIALIZABLE } from '../../../server/member/member.ts';
import { KvMember } from '../../../server/member/kv-member.ts';
import { type Outcome, runCtl } from '../fake-host.ts';
import { ANY_PORTS } from '../../harness/ports.ts';

const BULK_KEYS = USAGE_CALL_SLICES * USAGE_SLICE_VERSIONS + 1_000;
let server: RunningServer;
let root: Client;

function ctl(line: string, user = 'root'): Promise<Outcome> {
  const environment = { QUORATE_ENDPOINTS: server.clientUrls[0] ?? '', QUORATE_USER: user, QUORATE_PASSWORD: 'secret' };
  return runCtl(line.split(' '), { environment });
}

/** Returns the output of a command that must succeed. */
async function outputOf(line: string): Promise<string> {
  const { code, errors, output } = await ctl(line);
  expect({ code, errors }).toMatchObject({ code: 0 });
  return output;
}

const json = async (line: string, user?: string): Promise<unknown> =>
  JSON.parse((await ctl(`${line} -o json`, user)).output);

/** Runs `work` against a member that lacks the Keyspace service, as etcd does. */
async function withoutKeyspace<Result>(work: () => Promise<Result>): Promise<Result> {
  const spies = (['children', 'usage', 'history', 'recipes'] as const).map((method) =>
    vi.spyOn(KeyspaceMember.prototype, method).mockRejectedValue(new QuorateError('UNIMPLEMENTED')),
  );
  return work().finally(() => spies.forEach((spy) => spy.mockRestore()));
}

beforeAll(async () => {
  server = await startServer(
    createConfig({ 'data-dir': ':memory:', 'log-level': 'error', 'max-txn-ops': '1024', ...ANY_PORTS }),
  );
  const client = await connect(server, { timeout: 60_000 });
  for (let from = 0; from < BULK_KEYS; from += 1_000) {
    const puts = Array.from({ length: Math.min(1_000, BULK_KEYS - from) }, (_, at) => put(`bulk/${from + at}`, ''));
    await client
      .txn()
      .then(...puts)
      .commit();
  }
  for (let count = 0; count < 5; count += 1) await client.kv.put('blobs/a', 'v'.repeat(1_000_000));
  for (const namespace of ['own/', 'other/']) {
    const scoped = await connect(server, { namespace, timeout: 60_000 });
    await scoped.queue('mail', { value: z.string() }).add('job');
    await scoped.cron('report', { rule: '0 3 1 1 *', timezone: 'UTC' }, () => undefined);
    await scoped.schedules.trigger('report');
    await scoped.close();
  }
  for (const name of ['root', 'tenant']) {
    await client.admin.users.add(name, 'secret');
    await client.admin.roles.add(name);
    await client.admin.users.grantRole(name, name);
  }
  await client.admin.roles.grantPermission('tenant', 'read', { prefix: 'own/' });
  await client.admin.auth.enable();
  await client.close();
  root = await connect(server, { auth: { user: 'root', password: 'secret' }, timeout: 60_000 });
}, 120_000);
afterAll(async () => {
  await root.close();
  await server.stop();
});

describe('quoratectl du', () => {
  it('lists the largest prefix first, and adds up a prefix that spans several calls', async () => {
    const calls = vi.spyOn(KeyspaceMember.prototype, 'usage');
    expect(await json('du --limit 2')).toMatchObject({
      entries: [
        { name: 'blobs/', keys: 1, liveBytes: 1_000_055, historyBytes: 4_000_220, historyVersions: 4 },
        { name: 'bulk/', keys: BULK_KEYS, historyBytes: 0 },
      ],
      others: { bytes: expect.any(Number) },
      isRestricted: false,
    });
    expect(calls).toHaveBeenCalledTimes(2);
    calls.mockRestore();
    expect((await ctl('du --namespace own/ -o raw')).output.split('\n').sort()).toEqual(['', 'cron/', 'queue/']);
  });

  it('counts only the keys that the user may read', async () => {
    const { total } = (await json('du own/')) as { total: object };
    expect(await json('du', 'tenant')).toMatchObject({ entries: [{ name: 'own/' }], total, isRestricted: true });
    expect((await ctl('du other/', 'tenant')).errors).toMatch(/permission/i);
  });

  it('rejects a limit that is too high, and explains a member that cannot measure', async () => {
    expect((await ctl('du --limit 1001')).errors).toContain('--limit must be at most 1000, not 1001');
    expect((await withoutKeyspace(() => ctl('du'))).errors).toContain('cannot measure prefixes: it runs etcd');
  });

  it('is rejected by a member that runs too many scans', async () => {
    const calls = vi.spyOn(KeyspaceMember.prototype, 'usage');
    await ctl('du own/');
    const member = calls.mock.contexts[0] as KeyspaceMember;
    calls.mockRestore();
    const scan = () => member.usage({ prefix: 'own/', fromKey: '', depth: 1, limit: 1 }, SERIALIZABLE, AS_MEMBER);
    const results = await Promise.allSettled(Array.from({ length: USAGE_SCANS_MAX + 1 }, scan));
    expect(results.filter(({ status }) => status === 'rejected')).toMatchObject([
      { reason: { code: 'TOO_MANY_REQUESTS' } },
    ]);
    await expect(scan()).resolves.toBeDefined();
  });
});

describe('the listings of quoratectl', () => {
  it.each([
    ['ls', 'blobs/'],
    ['ls own', 'own/'],
    ['ls --namespace own/', 'queue/'],
    ['tree --depth 1', 'blobs/'],
    ['history blobs/a', 'vvv'],
    ['history nothing', 'no history found'],
  ])('%s reads no range and opens no watch', async (line, text) => {
    const spies = [vi.spyOn(KvMember.prototype, 'range'), vi.spyOn(KvMember.prototype, 'watch')];
    const { output, errors } = await ctl(line);
    expect(output + errors).toContain(text);
    expect(spies.map((spy) => spy.mock.calls.length)).toEqual([0, 0]);
    for (const spy of spies) spy.mockRestore();
  });

  it.each(['ls', 'ls --namespace own/', 'tree --depth 1', 'queues ls', 'cron ls -o raw'])(
    '%s prints the same for a member without the Keyspace service',
    async (line) => {
      const output = await outputOf(line);
      expect(output).toMatch(/own\/|queue\//);
      expect(await withoutKeyspace(() => outputOf(line))).toBe(output);
    },
  );

  it('draws the levels of a tree below a large directory', { tags: 'expensive' }, async () => {
    const whole = (await outputOf('tree')).split('\n');
    const lines = (await outputOf('tree --depth 2')).split('\n');
    const levels = whole.filter((line) => !/^.{8,}[├└]/u.test(line));
    expect(lines.map((line) => line.replace(/ \(\d+ keys?\)$/, '')).join() === levels.join()).toBe(true);
  });

  it('finds queues and schedules without reading unrelated keys', async () => {
    const ranges = vi.spyOn(KvMember.prototype, 'read');
    expect((await ctl('queues ls -o raw')).output).toBe('other/queue/mail\nown/queue/mail\n');
    expect((await ctl('cron ls -o raw')).output).toBe('other/cron/report\nown/cron/report\n');
    expect(ranges.mock.calls.filter(([{ key }]) => !/queue\/|cron\//.test(key))).toEqual([]);
    ranges.mockRestore();
  });

  it('shows a user with one prefix the objects of that prefix, and nothing else', async () => {
    expect((await ctl('queues ls -o raw', 'tenant')).output).toBe('own/queue/mail\n');
    expect((await ctl('cron ls -o raw', 'tenant')).output).toBe('own/cron/report\n');
    expect(await ctl('ls -o raw', 'tenant')).toMatchObject({ code: 0, output: 'own/\n' });
    for (const line of ['ls other', 'history blobs/a'])
      expect((await ctl(line, 'tenant')).errors).toMatch(/permission/i);
  });

  it('lists and counts the keys of separate permissions, also over several pages', async () => {
    const { users, roles } = root.admin;
    await roles.add('ranges');
    for (const range of [{ start: 'bulk/1', end: 'bulk/3' }, 'bulk/4-absent', 'bulk/5'])
      await roles.grantPermission('ranges', 'read', range);
    await users.add('ranges', 'secret');
    await users.grantRole('ranges', 'ranges');
    const all = Array.from({ length: BULK_KEYS }, (_, at) => `bulk/${at}`);
    const readable = all.filter((key) => /^bulk\/([12]|5$)/.test(key)).toSorted();
    const entries = [{ name: 'bulk/', keys: readable.length }];
    expect(await json('ls', 'ranges')).toMatchObject({ entries, isRestricted: true });
    expect((await ctl('ls bulk -o raw', 'ranges')).output).toBe(`${readable.join('\n')}\n`);
  });

  it('prints the same history from the index as from a watch, also after a compaction', async () => {
    const lease = await root.lease.grant({ ttl: 60_000 });
    await root.kv.put('h', '1');
    const { revision } = await root.kv.put('h', '2', { lease });
    await lease.revoke();
    await root.kv.put('h', '3');
    const both = async () => [await json('history h'), await withoutKeyspace(() => json('history h'))];
    expect(await json('history blobs/a')).toMatchObject({ changes: [1, 2, 3, 4, 5].map((version) => ({ version })) });
    await root.kv.compact(revisionOf(revision - 2));
    const [indexed, replayed] = await both();
    expect(indexed).toEqual(replayed);
    expect(indexed).toMatchObject({
      changes: [{ value: '1' }, { value: '2' }, { cause: 'leaseRevoked' }, { value: '3' }],
    });
    await root.kv.compact(revision);
    const [shorter, shorterReplayed] = await both();
    expect(shorter).toEqual(shorterReplayed);
    expect(shorter).toMatchObject({ changes: { length: 3 }, compactedRevision: revision });
  });
});
