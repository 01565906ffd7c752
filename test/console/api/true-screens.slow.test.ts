/** The searches of the console, and what its screens and `quoratectl` show about actions and permissions. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { workSet } from '../../../client/index.ts';
import type { Route, Screen, Table, Text } from '../../../console/protocol.ts';
import { aborted } from '../../client/fixture.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { hang, inBackground, startTimedMember } from '../timed-member.ts';

const HOURLY = { every: 3_600_000 };

async function start() {
  const member = await startTimedMember();
  // The tools compare the times of runs with the wall clock.
  const now = vi.spyOn(Date, 'now').mockImplementation(() => member.clock.wallTime());
  onTestFinished(() => now.mockRestore());
  const open = async ({ screen, ...params }: Route) => (await member.screen(screen, params)) as unknown as Screen;
  const text = async (route: Route): Promise<string> => JSON.stringify(await open(route));
  /** Returns the first column of the screen's last table. */
  const names = async (route: Route): Promise<Text[]> =>
    lastTable(await open(route)).rows.map(({ cells }) => cells[0] as Text);
  return { ...member, app: await member.client('app'), open, text, names };
}

const lastTable = ({ blocks }: Screen): Table => blocks.findLast(({ kind }) => kind === 'table') as Table;
const targetOf = (link: Text | undefined): Route => link?.to as Route;

describe.runIf(requirePeer('quorate'))('a search', () => {
  it('refreshes, and finds a job by its ID or any of its keys until it has finished', async () => {
    const { app, clock, open, text } = await start();
    const route = { screen: 'queue', name: 'shop/queue/mail' };
    await app.queue('mail').add('hello', { id: 'welcome' });
    const finish = new AbortController();
    inBackground(app.queue('mail').process(() => aborted(finish.signal)));
    await clock.advance(1_000);
    const { entries } = await app.kv.list({ prefix: 'queue/mail/active/' });
    const active = entries[0]?.key ?? '';
    for (const search of [' welcome ', 'shop/queue/mail/ids/welcome', active, `shop/${active}\n`])
      expect(await text({ ...route, search }), search).toContain('["State","active"]');
    expect((await open({ ...route, search: 'welcome' })).refreshMs).toBe(5_000);
    finish.abort();
    await clock.advance(5_000);
    expect(await text({ ...route, search: 'welcome' })).toContain('No job with the ID');
    expect(await text({ ...route, search: active })).toContain('No job has this key');
  });

  it('finds an object by its full name or one of its keys, with and without a selected namespace', async () => {
    const { app, clock, names } = await start();
    for (const name of ['mail', 'mail2']) await app.queue(name).add('job');
    for (const name of ['db/sync', 'other']) await app.cron(name, HOURLY, () => undefined);
    await app.registry('api').register({ address: 'a:1' });
    await app.mutex('stock').acquire();
    inBackground(workSet(app, 'sync', { prefix: 'tenants/', value: z.number() }).run(hang));
    await clock.advance(1_000);
    const searches = [
      ['queues', 'shop/queue/mail/ready/1', 'mail'],
      ['queues', 'queue/mail2', 'mail2'],
      ['schedules', 'shop/cron/db/sync', 'db/sync'],
      ['schedules', 'shop/cron/db%2Fsync/spec', 'db/sync'],
      ['services', 'shop/registry/api/1', 'api'],
      ['work-sets', 'shop/work-sets/sync', 'sync'],
      ['work-sets', 'shop/tenants/acme', 'sync'],
      ['locks', 'shop/mutex/stock', 'stock'],
    ] as const;
    for (const [screen, key, name] of searches) {
      for (const namespace of ['', ' shop/ ']) {
        const found = await names({ screen, namespace, search: `  ${key}\t` });
        expect(found, `${key} in "${namespace}"`).toMatchObject([{ text: expect.stringMatching(`(^|/)${name}$`) }]);
      }
    }
    expect(await names({ screen: 'queues', search: 'other/queue/mail' })).toEqual([]);
  });

  it('keeps the spaces of a name that a link leads to', async () => {
    const { app, open, text, names } = await start();
    await app.kv.put(' a /b', '1');
    await app.queue('mail').add('job', { id: ' odd ' });
    const [folder] = await names({ screen: 'keys', search: ' "shop/ " ' });
    expect(await names(targetOf(folder))).toMatchObject([{ text: 'b' }]);
    const { blocks } = await open({ screen: 'queue', name: 'shop/queue/mail' });
    const waiting = blocks.find((one) => one.kind === 'table' && one.title === 'Waiting jobs') as Table;
    expect(await text(targetOf(waiting.rows[0]?.cells[0] as Text))).toContain('["State","ready"]');
  });
});

describe.runIf(requirePeer('quorate'))('a screen', () => {
  it.each([2, 128])('names the other locks that forcing one of %i names releases', async (count) => {
    const { app, ctl, text } = await start();
    const all = Array.from({ length: count }, (_, place) => `n${String(place).padStart(3, '0')}`);
    const { token } = await app.multiLock(all).acquire();
    expect(await text({ screen: 'lock', name: 'shop/mutex/n000' })).toMatch(
      new RegExp(`also releases ${count - 1} other names? of its multiLock: shop/mutex/n001.*Other names`),
    );
    const others = all
      .slice(1)
      .map((name) => `shop/mutex/${name}`)
      .join(', ');
    expect((await ctl('locks', 'show', 'shop/mutex/n000')).output).toContain(others);
    const { output } = await ctl('locks', 'force', 'shop/mutex/n000', '--token', String(token));
    expect(output).toContain(`were released too: ${others}.`);
    expect(await app.mutex('n001').tryAcquire()).not.toBeNull();
    expect(await text({ screen: 'lock', name: 'shop/mutex/n001' })).not.toContain('multiLock');
  });

  it('shows a requested run, and that no instance is running, until an instance starts it', async () => {
    const { app, clock, call, ctl, text } = await start();
    const name = 'shop/cron/report';
    const job = vi.fn<() => void>();
    const schedule = await app.cron('report', HOURLY, job);
    await clock.advance(1_000);
    await schedule.close();
    job.mockClear();
    const shown = async (): Promise<string[]> => [
      await text({ screen: 'schedule', name }),
      await text({ screen: 'schedules' }),
      (await ctl('cron', 'ls')).output,
      (await ctl('cron', 'history', name)).errors,
    ];
    expect((await call('action/run-schedule', { name })).text).toContain('A run was requested');
    for (const one of await shown()) expect(one).toMatch(/pending for \w+\b(?!:)/);
    await clock.advance(90_000);
    for (const one of await shown()) expect(one).toMatch(/pending for [\w. ]+: no instance is running/);
    await app.cron('report', HOURLY, job);
    await clock.advance(1_000);
    expect(job).toHaveBeenCalledOnce();
    for (const one of await shown()) expect(one).not.toContain('pending');
  });

  it('shows the triggered job of a queue without consumers', async () => {
    const { app, clock, call, ctl, text } = await start();
    const name = 'shop/queue/reports';
    const route = { screen: 'queue', name, view: 'schedules' };
    for (const id of ['a', 'b']) await app.queue('reports').schedule(id, HOURLY, 'job');
    expect((await call('action/trigger-queue-schedule', { name, schedule: 'a' })).text).toContain('had no consumer');
    expect((await ctl('queues', 'trigger', name, 'b')).errors).toContain('has no consumer');
    expect(await text(route)).toMatch(/has no consumer.*Pending job.*schedule:a:[^"]+:triggered/);
    expect(await text({ ...route, from: ` ${name}/schedules/b/1 ` })).toMatch(/"rows":\[\{"id":"b"/);
    expect((await ctl('queues', 'schedules', name)).output).toMatch(/WAITS FOR A CONSUMER\n.*schedule:a:/);
    inBackground(app.queue('reports').process(() => undefined));
    await clock.advance(1_000);
    expect(await text(route)).not.toMatch(/no consumer|Pending job/);
  });

  it('names the missing permission in an empty list, unless the user may read all that it covers', async () => {
    const { enableAuth, toolsOf } = await start();
    await enableAuth({ ann: ['read', 'orders/'], auditor: ['read', ''] });
    const emptyText = async (tools: Awaited<ReturnType<typeof toolsOf>>, screen: string, params = {}) =>
      lastTable((await tools.screen(screen, { search: 'orders/x', ...params })) as unknown as Screen).empty.text;
    const [ann, auditor] = [await toolsOf('ann'), await toolsOf('auditor')];
    for (const screen of ['locks', 'schedules', 'services', 'partitions', 'work-sets', 'queues', 'feeds', 'leases']) {
      expect(await emptyText(ann, screen), screen).toContain('You lack the permission to read all keys.');
      expect(await emptyText(auditor, screen), screen).not.toContain('permission');
    }
    expect(await emptyText(ann, 'queues', { namespace: 'orders/' })).not.toContain('permission');
    expect(await emptyText(ann, 'keys')).not.toContain('permission');
    expect(await emptyText(ann, 'locks', { namespace: 'shop/' })).toContain('all keys under shop/');
  });

  it('links each item of a work set to its full key, and finds it by that key', async () => {
    const { app, clock, text, names } = await start();
    const [long, huge] = ['long'.repeat(100), 'm'.repeat(9_000)];
    for (const key of ['acme', long, huge]) await app.kv.put(`tenants/${key}`, '17');
    inBackground(workSet(app, 'sync', { prefix: 'tenants/', value: z.number() }).run(({ signal }) => aborted(signal)));
    await clock.advance(10_000);
    for (const route of [
      { screen: 'work-set', name: 'shop/work-sets/sync', namespace: '' },
      { screen: 'work-set', name: 'sync', namespace: 'shop/' },
    ]) {
      const links = await names(route);
      expect(links.slice(0, 2)).toMatchObject([{ text: 'shop/tenants/acme' }, { text: `shop/tenants/${long}` }]);
      for (const link of links.slice(0, 2)) expect(await text(targetOf(link))).toContain('"content":"17"');
      expect(await names(targetOf(links[2]))).toMatchObject([{ to: { key: `shop/tenants/${huge}` } }]);
      for (const search of [' shop/tenants/acme ', 'tenants/acme', 'shop/work-sets/sync/owners/acme'])
        expect(await names({ ...route, search }), search).toEqual([links[0]]);
      expect(await names({ ...route, search: `shop/tenants/${long}` })).toEqual([links[1]]);
    }
  });

  it('counts the items of a work set alike everywhere, also when its workers have died and after a repair', async () => {
    const { app, freezable, clock, open, text } = await start();
    const long = 'long'.repeat(100);
    for (const key of ['bad', long, `${long}2`]) await app.kv.put(`tenants/${key}`, '"text"');
    await app.kv.put('tenants/good', '1');
    const worker = await freezable('worker');
    inBackground(workSet(worker.app, 'sync', { prefix: 'tenants/', value: z.number() }).run(hang));
    const expectCounts = async (invalid: number, unowned: number): Promise<void> => {
      const list = lastTable(await open({ screen: 'work-sets' }));
      for (const [column, count] of Object.entries({ Failing: 0, Invalid: invalid, Unowned: unowned })) {
        const shown = count === 0 ? 0 : { text: String(count), tone: 'warning' };
        expect(list.rows[0]?.cells[list.columns.indexOf(column)], column).toEqual(shown);
        const route = { screen: 'work-set', name: 'shop/work-sets/sync', state: column.toLowerCase() };
        expect(await text(route)).toContain(JSON.stringify([column, shown]));
        const hasError = lastTable(await open(route)).rows.map(({ cells }) => cells.at(-1) !== null);
        expect(hasError, column).toEqual(Array(count).fill(column === 'Invalid'));
      }
      const overview = await text({ screen: 'overview' });
      const countOf = (what: string): number => Number(new RegExp(`has (\\d+) ${what}`).exec(overview)?.[1] ?? 0);
      expect(['failing', 'invalid', 'items? without'].map(countOf)).toEqual([0, invalid, unowned]);
    };
    await clock.advance(30_000);
    await expectCounts(3, 0);
    worker.freeze();
    await clock.advance(60_000);
    await expectCounts(3, 1);
    await app.kv.delete(`tenants/${long}2`);
    await expectCounts(2, 1);
    await app.kv.put('tenants/bad', '1');
    await expectCounts(1, 2);
    await app.kv.put(`tenants/${long}`, '1');
    await expectCounts(0, 3);
  });
});
