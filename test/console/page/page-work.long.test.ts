/** The screens of queues, schedules, feeds and partition sets, in a browser. Each test has a member on a virtual clock. */
import type { Browser, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { JobOptions } from '../../../client/index.ts';
import { InProcessServer } from '../../../server/rpc/call/in-process.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { type Address, button, launch, open } from '../browser.ts';
import { everyTenSeconds, failWith, stageDeadWorker } from '../incidents.ts';
import { hang, inBackground, startTimedMember } from '../timed-member.ts';

const name = 'shop/queue/mail';
const ids = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, place) => prefix + String(place).padStart(3, '0'));

describe.runIf(requirePeer('quorate', 'chromium'))("the console's screens of work", () => {
  let browser: Browser;
  let page: Page;
  const text = () => page.locator('main').innerText();
  const link = (label: string | RegExp) => page.getByRole('link', { name: label });
  const tableOf = (title: string) => page.locator('section', { has: page.getByRole('heading', { name: title }) });

  beforeAll(async () => {
    browser = await launch();
  });
  beforeEach(async () => {
    page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
    page.setDefaultTimeout(60_000);
  });
  afterEach(() => page.close());
  afterAll(() => browser?.close());

  async function start() {
    const member = await startTimedMember();
    const app = await member.client('app');
    const queue = app.queue('mail');
    const add = async (jobs: readonly JobOptions[], value = 'bounce'): Promise<void> => {
      await Promise.all(jobs.map((options) => queue.add(value, options)));
      await member.clock.advance(1_000);
    };
    /** Adds jobs that become dead letters, after `failJobs`. */
    const addDying = (prefix: string, count: number, value?: string) =>
      add(
        ids(prefix, count).map((id) => ({ id })),
        value,
      );
    const addToGroup = (group: string, count: number) => add(Array.from({ length: count }, () => ({ group })));
    /** Starts a consumer whose jobs fail with their value, and returns a function that stops it. */
    const failJobs = (): (() => Promise<void>) => {
      const stop = new AbortController();
      const options = { attempts: 1, concurrency: 50, signal: stop.signal };
      const running = queue.process(({ value }) => Promise.reject(new Error(String(value))), options);
      return () => (stop.abort(), running);
    };
    const visit = (...address: Address) => open(page, member.url, ...address);
    return { ...member, app, queue, add, addDying, addToGroup, failJobs, visit };
  }

  /** Confirms the open dialog, with the text that it asks for. */
  async function confirm(typed?: string): Promise<void> {
    if (typed !== undefined) {
      expect(await page.locator('dialog label code').innerText()).toBe(typed);
      await page.getByRole('dialog').getByRole('textbox').fill(typed);
    }
    await page.locator('dialog [type=submit]').click();
  }

  /** Confirms the open dialog, and returns the result of the action. */
  async function resultOf(typed?: string): Promise<string> {
    await confirm(typed);
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    return page.getByRole('status').innerText();
  }

  async function follow(control: ReturnType<typeof link>): Promise<void> {
    const before = page.url();
    await control.click();
    await page.waitForURL((url) => url.href !== before);
    await page.reload();
    await page.locator('.screen[aria-busy=false]').waitFor();
  }

  it("links from the Overview to a queue's overdue schedule, and asks for its ID to remove it", async () => {
    const { queue, clock, visit } = await start();
    // The console compares due times with the wall clock.
    const now = vi.spyOn(Date, 'now').mockImplementation(() => clock.wallTime());
    onTestFinished(() => now.mockRestore());
    for (const id of ids('daily', 60)) await queue.schedule(id, { every: 86_400_000 }, '');
    await queue.schedule('tenant é ', { every: 10_000 }, '');
    await clock.advance(120_000);
    await visit('overview');
    await follow(link(/queue\/mail/));
    const row = page.getByRole('row').filter({ hasText: 'tenant é' });
    expect(await text()).toMatch(/tenant é.*overdue for 1m/s);
    await row.getByRole('button', { name: 'Remove' }).click();
    expect(await resultOf('"tenant é "')).toContain('was removed');
  });

  it.each([
    ['Discard all', 0, name, 'Discarded 2 jobs.'],
    ['Discard all', 1, name, 'Discarded 2 jobs.'],
    ['Retry all', 0, undefined, 'Retried 2 jobs.'],
  ])('limits "%s" (button %i) to the dead letters that it was offered for', async (label, place, typed, result) => {
    const { queue, addDying, failJobs, visit } = await start();
    const stop = failJobs();
    await addDying('old', 2);
    await visit('queue', { name });
    await button(page, label).nth(place).click();
    await addDying('new', 5);
    await stop();
    expect(await resultOf(typed)).toContain(result);
    expect((await Array.fromAsync(queue.deadLetters())).map(({ id }) => id)).toEqual(ids('new', 5));
  });

  it('handles 500 dead letters per action, and mentions a rest only if there is one', async () => {
    const { queue, addDying, failJobs, visit } = await start();
    const stop = failJobs();
    await addDying('job', 1_000);
    await stop();
    await visit('queue', { name });
    await button(page, 'Retry all').first().click();
    expect(await resultOf()).toMatch(/Retried 500 jobs.*repeat it/);
    await visit('queue', { name });
    await button(page, 'Discard all').first().click();
    expect(await resultOf(name)).toMatch(/Discarded 500 jobs\.$/m);
    expect(await queue.stats()).toMatchObject({ dead: 0, ready: 500 });
  });

  it('asks for the group to empty it, and leaves the jobs that were added later', async () => {
    const { queue, addToGroup, visit } = await start();
    await addToGroup('acme', 3);
    await visit('queue', { name, group: 'acme' });
    await button(page, 'Empty group').click();
    await addToGroup('acme', 4);
    expect(await resultOf('acme')).toMatch(/Deleted 3 jobs.*4 jobs/);
    expect(await queue.stats()).toMatchObject({ ready: 4 });
  });

  it('continues to empty a group that takes longer than 5 s', async () => {
    const { queue, addToGroup, visit } = await start();
    await addToGroup('acme', 600);
    await visit('queue', { name, group: 'acme' });
    await button(page, 'Empty group').click();
    await addToGroup('acme', 2);
    // The group needs 40 transactions.
    const unary = Reflect.get(InProcessServer.prototype, 'unary');
    const slow = vi.spyOn(InProcessServer.prototype, 'unary');
    slow.mockImplementation(function (this: InProcessServer, method, request, options, done) {
      const delayMs = method.endsWith('/Txn') ? 200 : 0;
      return unary.call(this, method, request, options, (...result) => setTimeout(() => done(...result), delayMs));
    });
    onTestFinished(() => slow.mockRestore());
    await confirm('acme');
    const alert = page.getByRole('dialog').getByRole('alert').filter({ hasText: /./ });
    expect(await alert.innerText()).toMatch(/limit of 5 s.*Repeat it/i);
    slow.mockRestore();
    expect((await queue.stats()).ready).toBeLessThan(600);
    expect(await resultOf()).toMatch(/Deleted \d+ jobs.*2 jobs/);
    expect(await queue.stats()).toMatchObject({ ready: 2 });
  });

  it("finds another group's job, and shows a drained group with a link to its queue", async () => {
    const { queue, add, clock, visit } = await start();
    await add([{ group: 'acme' }, { id: 'other', group: 'globex' }]);
    await visit('queue', { name, group: 'acme' });
    await page.getByLabel('Job ID').fill('other');
    await follow(button(page, 'Search'));
    expect(await text()).toMatch(/not in the group "acme".*globex/s);
    await visit('queue', { name, group: 'acme' });
    inBackground(queue.process(() => undefined));
    await clock.advance(1_000);
    await page.getByText('The group has no jobs.').waitFor();
    expect(await button(page, 'Empty group').count()).toBe(0);
    await follow(link(name));
    expect(await text()).toContain('Consumers');
  });

  it('shows the remaining dead letters when their page has become empty', async () => {
    const { addDying, failJobs, visit } = await start();
    failJobs();
    await addDying('a', 11, 'timeout');
    await addDying('b', 100);
    await visit('queue', { name, from: '100' });
    await button(page, 'Discard all').nth(1).click();
    await resultOf(name);
    await visit('queue', { name, from: '100' });
    expect(await text()).toMatch(/a000.*a010/s);
    await visit('queues', { from: '50' });
    expect(await text()).toContain(name);
  });

  it('does not deny all schedules on an empty later page', async () => {
    const { app, visit } = await start();
    await app.cron('sync', everyTenSeconds, () => undefined);
    await visit('schedules', { from: '50' });
    expect(await text()).toMatch(/This page is empty.*First page/s);
  });

  it('has next pages of groups and jobs', async () => {
    const { queue, add, failJobs, visit } = await start();
    const stop = failJobs();
    await add(ids('blocked', 25).map((group) => ({ group })));
    await stop();
    await add(ids('deep', 12).flatMap((group) => [{ group }, { group }]));
    await add(ids('job', 120).map((id) => ({ id })));
    await add(ids('line', 15).map((id) => ({ id, group: 'blocked000' })));
    inBackground(queue.process(hang, { concurrency: 105 }));
    await add([]);
    for (const [title, params, first, second] of [
      ['Blocked groups', {}, 20, 5],
      ['Deepest groups', {}, 10, 2],
      ['Active jobs', {}, 100, 5],
      ['Waiting jobs', {}, 20, 20],
      ['The head and the next jobs', { group: 'blocked000' }, 11, 6],
    ] as const) {
      const rows = () => tableOf(title).locator('tbody tr td:first-child').allInnerTexts();
      await visit('queue', { name, ...params });
      const before = await rows();
      await follow(tableOf(title).getByRole('link', { name: 'Next page' }));
      const after = await rows();
      expect([before.length, after.length], title).toEqual([first, second]);
      expect(new Set([...before, ...after]).size, title).toBe(first + second - Number('group' in params));
    }
  });

  it.each(['resync', 'initial', 'events'])(
    'shows the error of a feed that keeps failing on %s batches',
    async (kind) => {
      const { app, clock, findings, ctl, visit } = await start();
      let failing = kind;
      await app.kv.put('products/1', '');
      const consume = (batch: { kind: string }): unknown => batch.kind === failing && failWith('the index is down')();
      inBackground(app.feed('search', { prefix: 'products/' }).consume(consume, { restart: true }));
      await clock.advance(1_000);
      await app.kv.put('products/2', '');
      await clock.advance(65_000);
      const found = await findings();
      expect(found).toMatchObject([{ code: 'feed-stalled', what: expect.stringMatching(/app .*the index is down/) }]);
      await visit('overview');
      await follow(link('shop/feed/search'));
      expect(await text()).toContain('the index is down');
      expect(JSON.stringify(found) + (await text())).not.toMatch(/no consumer|reset/);
      expect((await ctl('feeds', 'show', 'shop/feed/search')).output).toContain('the index is down');
      failing = 'none';
      await clock.advance(31_000);
      expect(await findings()).toEqual([]);
    },
  );

  it('shows a partition set whose workers have died, and lists failing partitions', async () => {
    const { app, clock, ctl, visit } = await start();
    await stageDeadWorker(app, 'orders');
    const mail = app.partitions('mail', { count: 3 });
    inBackground(mail.run(({ index }) => (index === 2 ? failWith('no route')() : hang())));
    await clock.advance(90_000);
    await visit('overview');
    await follow(link('shop/partitions/orders'));
    expect(await text()).toMatch(/has no workers.*Unowned\s+0-3/s);
    await visit('partitions');
    const cells = async (set: string) =>
      (await page.getByRole('row').filter({ hasText: set }).innerText()).match(/\d+/g)?.map(Number);
    expect(await text()).toMatch(/Partitions\s+Workers\s+Unowned\s+Failing/i);
    expect([await cells('orders'), await cells('mail')]).toEqual([
      [4, 0, 4, 0, 0],
      [3, 1, 0, 1, 0],
    ]);
    await follow(link('shop/partitions/mail'));
    expect(await text()).toContain('partition 2: no route');
    expect((await ctl('partitions', 'list')).output).toMatch(/FAILING.*mail +3 +1 +0 +0 +1/s);
  });

  it('does not present the length of the history as the number of failures', async () => {
    const { app, clock, visit } = await start();
    await app.cron('sync', everyTenSeconds, failWith('refused'));
    await clock.advance(900_000);
    await visit('overview');
    expect(await text()).toContain('failed 50+ times in a row');
    await follow(link('shop/cron/sync'));
    expect(await text()).toMatch(/Recent failures\s+50/i);
  });
});
