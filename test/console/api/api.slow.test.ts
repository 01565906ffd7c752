/** Calls the API of the web console directly, as a page of another site or a user without permission could. */
import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { type Client, connect } from '../../../client/index.ts';
import { createConfig, type RunningServer, startServer } from '../../../server/index.ts';
import type { Screen, Table } from '../../../console/protocol.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { type Address, allScreens } from '../browser.ts';
import { type Demo, startDemo } from '../demo.ts';
import { ANY_PORTS } from '../../harness/ports.ts';

const servers: RunningServer[] = [];
afterAll(() => Promise.all(servers.map((server) => server.stop())));

async function start(flags = {}) {
  const audits: Record<string, unknown>[] = [];
  const ignore = () => undefined;
  const info = (message: string, fields = {}) => {
    if (message === 'audit') audits.push(fields);
  };
  const config = createConfig({ 'data-dir': ':memory:', ...ANY_PORTS, ...flags });
  const server = await startServer(config, { logger: { debug: ignore, info, warn: ignore, error: ignore } });
  servers.push(server);
  const client = await connect(server);
  await client.kv.put('k', 'v');
  const base = `${server.clientUrls[0]}/console`;
  const call = async (
    path: string,
    body: unknown = {},
    headers: Record<string, string> = { 'quorate-console': '1' },
  ) => {
    const response = await fetch(`${base}/api/${path}`, { method: 'POST', headers, body: JSON.stringify(body) });
    return { status: response.status, text: await response.text(), headers: response.headers };
  };
  const revision = String((await client.kv.get('k'))?.modRevision);
  await client.close();
  const deleteKey = (headers?: Record<string, string>) => call('action/delete-key', { key: 'k', revision }, headers);
  return { server, base, call, deleteKey, audits };
}

const screenIn = ({ text }: { text: string }): Screen => JSON.parse(text).screen;

/** Returns the names of all actions in a response. */
function actionsIn({ text }: { text: string }): string[] {
  const names: string[] = [];
  JSON.parse(text, (_, value) => {
    if (value?.args !== undefined) names.push(value.name);
    return value;
  });
  return names;
}

/** Returns the text in the first column of each table, by the table's title. */
function firstColumns(response: { text: string }): Record<string, string[]> {
  const tables = screenIn(response).blocks.filter((block): block is Table => block.kind === 'table');
  return Object.fromEntries(tables.map(({ title, rows }) => [title, rows.map(({ cells }) => Object(cells[0]).text)]));
}

describe.runIf(requirePeer('quorate'))('the web console', () => {
  it('serves its page with a strict Content-Security-Policy, in at most 150 KB', async () => {
    const { base } = await start();
    const redirect = await fetch(base, { redirect: 'manual' });
    expect([redirect.status, redirect.headers.get('location')]).toEqual([308, 'console/']);
    let bytes = 0;
    for (const file of ['', 'main.js', 'main.css', 'icon.svg']) {
      const response = await fetch(`${base}/${file}`);
      expect(response.headers.get('content-security-policy')).toMatch(/^default-src 'none'; script-src 'self';/);
      expect(response.headers.get('content-encoding')).toBe('gzip');
      bytes += gzipSync(await response.arrayBuffer()).length;
    }
    expect(bytes).toBeLessThan(150_000);
    for (const path of ['api.cjs', '..%2f..%2fpackage.json']) expect((await fetch(`${base}/${path}`)).status).toBe(404);
  });

  it('responds 500 if reading its static files fails, and serves them on the next request', async () => {
    const { base } = await start();
    const read = vi.spyOn(fs, 'readFile').mockRejectedValueOnce(new Error('EMFILE: too many open files'));
    syncBuiltinESMExports();
    const failed = await fetch(`${base}/`).finally(() => (read.mockRestore(), syncBuiltinESMExports()));
    expect([failed.status, (await fetch(`${base}/`)).status]).toEqual([500, 200]);
  });

  it('rejects cross-site requests, even with --cors', async () => {
    const { base, deleteKey } = await start({ cors: '*' });
    const origin = 'https://other.example';
    expect((await deleteKey({ origin })).status).toBe(403);
    expect((await deleteKey({ 'quorate-console': '1', 'sec-fetch-site': 'same-site' })).status).toBe(403);
    const preflight = await fetch(`${base}/api/action/delete-key`, { method: 'OPTIONS', headers: { origin } });
    expect(preflight.headers.get('access-control-allow-headers')).not.toMatch(/quorate-console|\*/);
    const allowed = await deleteKey();
    expect([allowed.status, allowed.headers.get('access-control-allow-origin')]).toEqual([200, null]);
  });

  it('serves only its script to a foreign Origin, as behind a proxy that replaces the Host header', async () => {
    const { base, call } = await start();
    const headers = { origin: 'https://proxy.example', 'quorate-console': '1', 'sec-fetch-site': 'same-origin' };
    const script = await fetch(`${base}/main.js`, { headers });
    expect([script.status, script.headers.get('access-control-allow-origin')]).toEqual([200, null]);
    for (const path of ['view/keys', 'login', 'action/delete-key'])
      expect((await call(path, {}, headers)).status).toBe(403);
  });

  it('finds a lock by any part of its name, in every namespace and kind', async () => {
    const { server, call } = await start();
    const [plain, shop] = [await connect(server), await connect(server, { namespace: 'shop/' })];
    await plain.mutex('inventory').acquire();
    await plain.mutex('%2Fcart').acquire();
    await shop.semaphore('inventory', { permits: 2 }).acquire();
    const found = async (params: object) => firstColumns(await call('view/locks', params))['Locks and elections'];
    expect(await found({ search: 'inventory' })).toEqual(['inventory', 'shop/semaphore/inventory']);
    expect(await found({ search: 'inventory', namespace: 'shop/' })).toEqual(['inventory']);
    void plain
      .mutex('inventory')
      .acquire({ lease: await plain.lease.grant({ ttl: 60_000 }) })
      .catch(() => undefined);
    await expect.poll(() => found({ order: 'waiters' })).toEqual(['inventory']);
    expect(JSON.parse((await call('view/locks')).text).session.counts.locks).toBe(3);
    expect(await found({ search: '%2Fcart' })).toEqual(['%2Fcart']);
    await Promise.all([plain.close(), shop.close()]);
  });

  it.each(['loop', 'worker'] as const)(
    'shows what one client holds, awaits, renews and watches (leaseRenewer: %s)',
    { tags: 'expensive' },
    async (leaseRenewer) => {
      const { server, call } = await start();
      // A worker thread cannot load the sources.
      const built: { connect: typeof connect } = await import(
        new URL('../../../dist/client/index.js', import.meta.url).href
      );
      const options = { name: 'büro 1', leaseRenewer };
      const [own, other] = [
        await built.connect(server.clientUrls, options),
        await connect(server, { name: 'büro 12' }),
      ];
      const lease = await own.lease.grant({ ttl: 6_000 });
      await own.mutex('a').acquire({ ttl: 6_000 });
      await other.mutex('b').acquire({ ttl: 6_000 });
      void own
        .mutex('b')
        .acquire({ ttl: 6_000 })
        .catch(() => undefined);
      for (const client of [own, other])
        void client
          .watch('k')
          [Symbol.asyncIterator]()
          .next()
          .catch(() => undefined);
      await expect
        .poll(async () => firstColumns(await call('view/client', { name: 'büro 1' })))
        .toEqual({
          Holds: ['mutex/a'],
          Awaits: ['mutex/b'],
          'Leases, with its jobs, partitions and registrations': expect.arrayContaining([lease.id]),
          Sessions: ['büro 1'],
          'Watch streams, the highest lag first': ['büro 1'],
        });
      expect((await call('view/leases')).text).toContain('"to":{"screen":"client","name":"büro 1"}');
      await Promise.all([own.close({ timeout: 0 }), other.close()]);
    },
  );

  it('shows one screen for a client whose name is longer than sessions and streams carry', async () => {
    const { server, call } = await start();
    const client = await connect(server, { name: 'ü'.repeat(70) });
    await client.mutex('a').acquire();
    const short = 'ü'.repeat(55);
    for (const name of ['ü'.repeat(70), short])
      expect(firstColumns(await call('view/client', { name }))).toMatchObject({
        Holds: ['mutex/a'],
        Sessions: [short],
      });
    await client.close({ timeout: 0 });
  });

  it('pages leases by ID, and skips none if an earlier one ends', async () => {
    const { server, call } = await start();
    const client = await connect(server);
    const leases = await Promise.all(Array.from({ length: 120 }, () => client.lease.grant({ ttl: 600_000 })));
    const ids = leases.map(({ id }) => id).toSorted();
    const listed = async (params = {}) => Object.values(firstColumns(await call('view/leases', params)))[0];
    expect(await listed()).toEqual(ids.slice(0, 50));
    const [{ pages }] = screenIn(await call('view/leases')).blocks as [Table];
    await leases.find(({ id }) => id === ids[0])?.revoke();
    expect(await listed(pages[0]?.to)).toEqual(ids.slice(50, 100));
    expect(await listed({ search: ids[110]?.slice(2).toUpperCase() })).toEqual([ids[110]]);
    await client.close();
  });

  it('names the cluster, counts the objects, and has no actions while it is read-only', async () => {
    const { call } = await start({ console: 'read-only', 'initial-cluster-token': 'payments' });
    const response = await call('view/key', { key: 'k' });
    expect(actionsIn(response)).toEqual([]);
    expect(JSON.parse(response.text).session).toMatchObject({
      cluster: 'payments',
      counts: { members: 1, keys: 1, locks: 0, queues: 0 },
      readOnlyReason: expect.stringContaining('read-only'),
    });
  });

  it.each([
    { console: 'off', local: 404, remote: 404 },
    { console: 'read-only', local: 403, remote: 403 },
    { console: 'auto', local: 200, remote: 403 },
    { console: 'on', local: 409, remote: 200 },
  ])(
    'allows or denies remote and local writes according to --console=$console (remote: HTTP $remote, local: HTTP $local)',
    async ({ console, local, remote }) => {
      const { deleteKey, call } = await start({ console });
      const proxied = { 'quorate-console': '1', 'x-forwarded-for': '192.0.2.1' };
      expect([(await deleteKey(proxied)).status, (await deleteKey()).status]).toEqual([remote, local]);
      expect((await call('view/keys', {}, proxied)).status).toBe(console === 'off' ? 404 : 200);
    },
  );

  it('rejects invalid input with a descriptive error, and changes no data', async () => {
    const { call, deleteKey } = await start();
    for (const [path, body, status, message] of [
      ['view/keys', { search: 1 }, 400, 'a JSON object of at most 16 strings'],
      ['action/delete-key', 'k'.repeat(100_000), 400, 'a JSON object'],
      ['view/locks', { namespace: 'n'.repeat(9_000) }, 400, 'has 9009 characters, and the limit is 8192'],
      ['view/constructor', {}, 404, 'there is no view'],
      ['view/locks', { order: 'x' }, 400, 'order must be one of name, waiters, oldest'],
      ['view/clients', { from: '-1' }, 400, 'from must be a whole number'],
      ['view/leases', { from: '-1' }, 400, 'from must be a hexadecimal ID'],
      ['action/delete-key', { key: 'k' }, 400, 'the parameter revision is missing'],
      ['action/edit-key', { key: 'k', revision: '1', encoding: 'hex', value: 'f' }, 400, 'pairs of hexadecimal digits'],
      ['action/restore-key', { key: 'k', revision: '1', source: '0' }, 404, 'did not exist at revision 0'],
      ['action/edit-key', { key: 'k', value: 'v'.repeat(2 ** 20) }, 413, 'limit of 1048576 bytes'],
    ] as const) {
      expect(await call(path, body), path).toMatchObject({ status, text: expect.stringContaining(message) });
    }
    expect((await deleteKey()).status).toBe(200);
  });

  it('logs the target key of an action in the audit log, without values or extra fields', async () => {
    const { call, audits } = await start();
    await call('action/edit-key', { padding: 'p'.repeat(5_000), key: 'new\n', revision: '0', value: 'secret' });
    expect(audits).toMatchObject([
      { call: '/console/edit-key', target: '{"key":"new\\n","revision":"0"}', outcome: 'done' },
    ]);
  });

  it('restores the previous value of a key, even if that value was written before the last compaction', async () => {
    const { server, call } = await start();
    const client = await connect(server);
    await client.kv.compact((await client.kv.put('other', '')).revision);
    await client.kv.put('k', 'mistake');
    const [args = ''] =
      /(?<="name":"restore-key".*?"args":)\{.*?\}/.exec((await call('view/key', { key: 'k', tab: 'history' })).text) ??
      [];
    expect((await call('action/restore-key', JSON.parse(args))).status).toBe(200);
    expect((await client.kv.get('k'))?.text()).toBe('v');
    await client.close();
  });

  it('renders crafted stored values safely: they cannot inject action buttons or inflate the response', async () => {
    const { server, call } = await start();
    const client = await connect(server);
    const schedule = await client.cron('job', { rule: '0 3 1 1 *', timezone: 'UTC' }, () => undefined);
    await client.schedules.trigger('job');
    await expect.poll(async () => (await client.schedules.history('job'))[0]?.state).toBe('succeeded');
    await schedule.close();
    const run = (await client.kv.list({ prefix: 'cron/job/' })).entries.find((kv) => kv.text().includes('succeeded'));
    const record = {
      state: 'failed',
      attempt: 1,
      by: { length: 4e8 },
      endedAt: 'x',
      error: { actions: [{ name: 'forged' }] },
    };
    await client.kv.put(run?.key ?? '', JSON.stringify(record));
    const { text } = await call('view/schedule', { name: 'job' });
    expect([text.includes('"failed"'), text.includes('forged')]).toEqual([true, false]);
    await client.kv.put('deep', `${'['.repeat(2_000)}${'1,'.repeat(30_000)}1${']'.repeat(2_000)}`);
    expect((await call('view/key', { key: 'deep', format: 'json' })).text.length).toBeLessThan(200_000);
    await client.close();
  });

  it('responds 422 if a view would read more than 64 MiB', { tags: 'expensive' }, async () => {
    const { server, call } = await start();
    const client = await connect(server);
    const record = JSON.stringify({ address: 'a', state: 'ready', metadata: { text: 'x'.repeat(1_000_000) } });
    for (let count = 0; count < 72; count += 1) await client.kv.put(`registry/s${count}/i`, record);
    expect(await call('view/services')).toMatchObject({
      status: 422,
      text: expect.stringContaining('more than 67108864 bytes'),
    });
    await client.close();
  });

  describe('with authentication', () => {
    let member: Awaited<ReturnType<typeof start>>;
    let demo: Demo;
    let root: Client;
    let actions: Record<string, object>;
    const logIn = async (user: string) => {
      const { headers } = await member.call('login', { user, password: 'secret' });
      const cookie = headers.get('set-cookie') ?? '';
      expect(cookie).toMatch(/^quorate-[\da-f]+=[\w.-]+; HttpOnly; SameSite=Strict$/);
      return { 'quorate-console': '1', cookie: cookie.split(';')[0] ?? '', 'x-forwarded-for': '192.0.2.1' };
    };
    const view = ([screen, params]: Address, headers?: Record<string, string>) =>
      member.call(`view/${screen}`, params, headers);

    beforeAll(async () => {
      member = await start();
      demo = await startDemo(member.server.clientUrls, '-hidden');
      const { admin, kv } = demo.first;
      const { key, lock, schedule, queue, lease } = demo.details;
      const revision = String((await kv.get(key.key))?.modRevision);
      const id = (await admin.members.list())[0]?.id ?? '';
      actions = {
        'transfer-leadership': { member: id },
        'remove-member': { member: id },
        'force-release': { ...lock, token: '5' },
        'edit-key': { ...key, revision, value: 'x' },
        'restore-key': { ...key, revision, source: revision },
        'delete-key': { ...key, revision },
        'run-schedule': schedule,
        'remove-schedule': schedule,
        'retry-dead-letter': { ...queue, job: 'receipt-17-hidden' },
        'revoke-lease': lease,
      };
      for (const name of ['root', 'outsider', 'reader']) {
        await admin.users.add(name, 'secret');
        await admin.roles.add(name);
        await admin.users.grantRole(name, name);
      }
      await admin.roles.grantPermission('outsider', 'readwrite', { prefix: 'own/' });
      await admin.roles.grantPermission('reader', 'read', { prefix: '' });
      await admin.auth.enable();
      root = await connect(member.server, { auth: { user: 'root', password: 'secret' } });
    });
    afterAll(() => Promise.all([demo.close(), root.close()]));

    it('needs a login for every screen and action', async () => {
      const forged = { 'quorate-console': '1', cookie: `${(await logIn('root')).cookie.slice(0, -4)}AAAA` };
      for (const headers of [undefined, forged]) {
        for (const address of allScreens(demo)) expect((await view(address, headers)).status).toBe(401);
        for (const [name, args] of Object.entries(actions))
          expect((await member.call(`action/${name}`, args, headers)).status).toBe(401);
      }
    });

    it("shows a user nothing of other users' keys, locks and clients", async () => {
      const [outsider, admin] = [await logIn('outsider'), await logIn('root')];
      for (const address of allScreens(demo)) {
        const { status, text } = await view(address, outsider);
        const lists = ['schedules', 'services', 'partitions', 'work-sets', 'queues', 'feeds'];
        const isOpen = ['overview', 'members', 'locks', 'keys', 'leases', 'events', 'client', ...lists].includes(
          address[0],
        );
        expect(status, address[0]).toBe(isOpen ? 200 : 403);
        // An error repeats the name that was requested.
        if (address[1] === undefined) expect(text, address[0]).not.toContain('-hidden');
        expect((await view(address, admin)).status, address[0]).toBe(200);
      }
      expect((await view(['leases'], outsider)).text).not.toContain(demo.details.lease.lease);
    });

    it("hides other users' locks from a search and from a client's screen, and their number", async () => {
      const headers = await logIn('outsider');
      for (const address of [
        ['locks', { search: 'billing', namespace: 'own/' }],
        ['client', demo.details.client],
      ] as const) {
        const response = await view(address, headers);
        expect(Object.values(firstColumns(response)).flat(), address[0]).toEqual([]);
        expect(JSON.parse(response.text).session.counts).toEqual({ members: 1 });
      }
      expect(firstColumns(await view(['client', demo.details.client], await logIn('reader')))['Holds']).toContain(
        'mutex/billing-hidden',
      );
    });

    it('lists the locks of a user with one namespace, in pages and in every order', async () => {
      const own = await connect(member.server, { auth: { user: 'outsider', password: 'secret' }, namespace: 'own/' });
      await Promise.all(Array.from({ length: 51 }, (_, at) => own.mutex(`m${100 + at}`).acquire()));
      const headers = await logIn('outsider');
      for (const params of [{}, { order: 'oldest' }, { namespace: 'own/' }]) {
        const first = await view(['locks', params], headers);
        const from = JSON.parse(/"from":(".*?")/.exec(first.text)?.[1] ?? '""') as string;
        const pages = [first, await view(['locks', { ...params, from }], headers)];
        const names = pages.flatMap((page) => Object.values(firstColumns(page)).flat());
        expect([names.length, new Set(names).size]).toEqual([51, 51]);
      }
      await own.close();
    });

    it('offers only the actions that the user may take', async () => {
      const offered = async (user: string, addresses = allScreens(demo)) => {
        const headers = await logIn(user);
        const found: string[] = [];
        for (const address of addresses) found.push(...actionsIn(await view(address, headers)));
        return [...new Set(found)].toSorted();
      };
      const job: Address = ['queue', { ...demo.details.queue, search: 'receipt-17-hidden' }];
      expect([await offered('root', [job]), await offered('reader', [job])]).toEqual([
        ['discard-dead-letter', 'retry-dead-letter'],
        [],
      ]);
      expect(await offered('root')).toEqual(
        expect.arrayContaining(['edit-key', 'force-release', 'retry-dead-letter', 'revoke-lease', 'run-schedule']),
      );
      expect(await offered('reader')).toEqual([]);
      const own = await connect(member.server, { auth: { user: 'outsider', password: 'secret' }, namespace: 'own/' });
      await own.kv.put('mine', '');
      await own.mutex('m').acquire();
      await own.cron('job', { rule: '0 3 1 1 *', timezone: 'UTC' }, () => undefined);
      const screens: Address[] = [
        ['key', { key: 'own/mine' }],
        ['lock', { name: 'own/mutex/m' }],
        ['leases'],
        ['members'],
      ];
      expect(await offered('outsider', screens)).toEqual(['delete-key', 'edit-key', 'revoke-lease']);
      for (const params of [{ name: 'job', namespace: 'own/' }, { name: 'own/cron/job' }])
        await expect
          .poll(() => offered('outsider', [['schedule', params]]))
          .toEqual(['remove-schedule', 'run-schedule']);
      await own.close();
    });

    it.each(['outsider', 'reader'])('denies and audits every action of an unauthorized user (%s)', async (user) => {
      const headers = await logIn(user);
      const before = await root.kv.list({ prefix: 'config/' });
      member.audits.length = 0;
      for (const [name, args] of Object.entries(actions)) {
        expect((await member.call(`action/${name}`, args, headers)).status, name).toBe(403);
        expect(member.audits.at(-1)).toMatchObject({
          call: `/console/${name}`,
          user,
          outcome: expect.stringMatching(/permission/i),
        });
      }
      expect((await root.kv.list({ prefix: 'config/' })).entries).toEqual(before.entries);
    });

    it('lets a remote user change permitted keys, and ends the login when the password changes', async () => {
      const headers = await logIn('outsider');
      const edit = () => member.call('action/edit-key', { key: 'own/k', revision: '0', value: 'v' }, headers);
      expect((await edit()).status).toBe(200);
      await root.admin.users.changePassword('outsider', 'new');
      expect((await edit()).status).toBe(401);
    });
  });
});
