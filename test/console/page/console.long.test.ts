/** Drives every screen and action of the web console in Chromium. The tests share one cluster, and run in order. */
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import axe from 'axe-core';
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { createAdmin } from '../../../client/index.ts';
import { fill } from '../../harness/fill.ts';
import { Cluster, type ClusterMember } from '../../harness/cluster.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { type Address, allScreens, enableLogins, launch, LISTS, open } from '../browser.ts';
import { type Demo, startDemo } from '../demo.ts';

const HOSTILE = '<img src=x onerror=alert(1)>"\'&%41\x1b[2J\u202e\n';
const PHONE = { width: 360, height: 740 };
const DESKTOP = { width: 1280, height: 800 };

describe.runIf(requirePeer('quorate', 'chromium'))('the web console', () => {
  let cluster: Cluster;
  /** The member that serves the page. */
  let member: ClusterMember;
  let browser: Browser;
  let page: Page;
  let demo: Demo;
  const demos: Demo[] = [];
  /** Errors of the page, dialogs that injected markup would open, and requests to other hosts. */
  const problems: string[] = [];
  const endpoints = () => cluster.members.map(({ spec }) => spec.endpoint);

  beforeAll(async () => {
    [cluster, browser] = await Promise.all([
      Cluster.start({ program: 'quorate', extraArgs: ['--log-level=info'] }),
      launch(),
    ]);
    member = cluster.members[0] as ClusterMember;
    page = await browser.newPage({ viewport: DESKTOP });
    page.setDefaultTimeout(60_000);
    await page.addInitScript(axe.source);
    page.on('console', (message) => ['error', 'warning'].includes(message.type()) && problems.push(message.text()));
    page.on('pageerror', (error) => problems.push(String(error)));
    page.on('dialog', (dialog) => void dialog.dismiss().then(() => problems.push('a dialog')));
    page.on('request', (sent) => sent.url().startsWith(`http://${member.spec.endpoint}/`) || problems.push(sent.url()));
  });
  afterEach(() => expect(problems.splice(0)).toEqual([]));
  afterAll(async () => {
    await Promise.all([browser?.close(), ...demos.map((one) => one.close())]);
    await cluster?.end();
  });

  const visit = (...address: Address) => open(page, member.spec.endpoint, ...address);
  const text = () => page.locator('main').innerText();
  const button = (name: string, within: Pick<Locator, 'getByRole'> = page) =>
    within.getByRole('button', { name, exact: true });
  const row = (name: string) => page.getByRole('row').filter({ hasText: name });

  /** Chromium logs every response with an error status. This accepts those that a test has provoked. */
  function expectStatus(pattern: RegExp): void {
    expect(problems.splice(0).filter((problem) => !pattern.test(problem))).toEqual([]);
  }

  async function expectAccessible(): Promise<void> {
    const found = await page.evaluate(`axe.run({ resultTypes: ['violations'] }).then(({ violations }) => [
      ...violations.map(({ id, nodes }) => id + ': ' + nodes[0].html),
      ...(document.documentElement.scrollWidth > innerWidth ? ['the page is wider than the window'] : []),
    ])`);
    expect(found, page.url()).toEqual([]);
  }

  /** Checks the screens, and returns their text by name. */
  async function check(addresses: readonly Address[]): Promise<Record<string, string>> {
    const texts: Record<string, string> = {};
    for (const address of addresses) {
      await visit(...address);
      await expectAccessible();
      texts[address[1]?.['tab'] ?? address[0]] = await text();
    }
    return texts;
  }

  function expectTexts(texts: Record<string, string>, expected: Record<string, RegExp>): void {
    for (const [screen, pattern] of Object.entries(expected)) expect(texts[screen], screen).toMatch(pattern);
  }

  /** Reaches a control with the Tab key. */
  async function tabTo(control: Locator): Promise<void> {
    const element = await control.elementHandle();
    for (let presses = 0; presses < 200; presses += 1) {
      if (await element?.evaluate((one) => one.matches(':focus'))) return;
      await page.keyboard.press('Tab');
    }
    throw new Error(`Tab does not reach ${String(control)}`);
  }

  async function press(control: Locator): Promise<void> {
    await tabTo(control);
    await page.keyboard.press('Enter');
  }

  /** Performs an action by keyboard, and expects it in the audit log. `input` is typed into the dialog. */
  async function act(control: Locator, action: string, input?: string): Promise<void> {
    const before = (await audited(action)).length;
    await press(control);
    await page.locator('dialog[open]').waitFor();
    if (input !== undefined) {
      await tabTo(page.getByRole('dialog').getByRole('textbox'));
      await page.keyboard.press('Control+A');
      await page.keyboard.insertText(input);
    }
    await expectAccessible();
    expect(await audited(action)).toHaveLength(before);
    await press(page.locator('dialog [type=submit]'));
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    await expect.poll(async () => (await audited(action)).slice(before)).toMatchObject([{ outcome: 'done' }]);
  }

  async function audited(action: string): Promise<{ outcome: string; user: string; target: string }[]> {
    const lines = (await readFile(member.spec.logFile, 'utf8')).split('\n').slice(0, -1);
    return lines.filter((line) => line.includes(`"call":"/console/${action}"`)).map((line) => JSON.parse(line));
  }

  const HEALTHY = {
    members: /leader[^]*follower/,
    locks: /billing\s+mutex\s+api-2/,
    keys: /config\/\s+folder\s+2/,
    schedules: /invoices\s+0 3 \* \* \*[^]*succeeded/,
    services: /api\s+2\s+0\s+0/,
    partitions: /orders\s+16\s+2/,
    'work-sets': /connectors\s+tenants\/\s+3\s+2/,
    'work-set': /10\.0\.0\.8:8080[^]*globex\s+running\s+api-[12]/,
    queues: /mail\s+3\s+0\s+1\s+1\s+1/,
    feeds: /search\s+products\/\s+\w+/,
    leases: /Leases by ID[^]*[\da-f]{16}/,
    clients: /worker-1[^]*Watch streams[^]*127\.0\.0\.1/,
    events: /leader-known/,
    lock: /Holders[^]*api-2[^]*Waiters[^]*worker-1[^]*Former holders[^]*api-1[^]*released/,
    key: /"requestsPerSecond": 250/,
    history: /- +"requestsPerSecond": 100,\n\+ +"requestsPerSecond": 250/,
    schedule: /failed[^]*the mail server refused/,
    service: /10\.0\.0\.8:8080/,
    'partition-set': /api-[12]/,
    queue: /receipt-17\s+1\s+.*mailbox is full/,
    lease: /presence\/api-1/,
    client: /Holds[^]*mutex\/billing[^]*Awaits[^]*Sessions[^]*api-2/,
  };

  it('shows an empty-state message on every list of a new cluster', async () => {
    const texts = await check(LISTS.map((screen) => [screen]));
    expect(texts['overview']).toContain('3 of 3 members reachable');
    for (const screen of LISTS.slice(2, -1)) expect(texts[screen], screen).toMatch(/No |has no keys/);
  });

  it('shows the data of a healthy demo application on every screen', async () => {
    demo = await startDemo(endpoints());
    demos.push(demo);
    expectTexts(await check(allScreens(demo)), { ...HEALTHY, overview: /Lock waits\s+1 clients/ });
  });

  it('has keyboard shortcuts, keeps filters in the URL, and keeps the focus during a refresh', async () => {
    await visit('overview');
    await page.keyboard.type('gl');
    await row('billing').waitFor();
    await page.keyboard.type('/election/\n');
    await row('billing').waitFor({ state: 'detached' });
    await page.reload();
    expect(await page.getByLabel('Name contains').inputValue()).toBe('election/');
    await tabTo(page.getByRole('link', { name: 'scheduler' }));
    await page.waitForResponse(/view\/locks/);
    await page.keyboard.press('Enter');
    await expect.poll(text).toMatch(/election\/scheduler[^]*10\.0\.0\.7/);
  });

  it("names the zone of its times, which is the browser's", async () => {
    const tokyo = await browser.newPage({ timezoneId: 'Asia/Tokyo' });
    await open(tokyo, member.spec.endpoint, 'schedule', demo.details.schedule);
    const times = await tokyo.locator('time').allInnerTexts();
    expect(times).not.toEqual([]);
    for (const time of times) expect(time).toMatch(/\d\d:\d\d:\d\d GMT\+9 /);
    await tokyo.close();
  });

  it('names the time zone of the charts', async () => {
    const tokyo = await browser.newPage({ timezoneId: 'Asia/Tokyo' });
    onTestFinished(() => tokyo.close());
    await open(tokyo, member.spec.endpoint, 'overview');
    expect(await tokyo.locator('main').innerText()).toContain('Chart times are in GMT+9.');
  });

  it('counts the objects in the navigation', async () => {
    await visit('overview');
    expect(await page.getByRole('navigation', { name: 'Screens' }).innerText()).toMatch(
      /Members\s+3\s[^]*Queues\s+1\s/,
    );
  });

  it('explains what to configure behind a proxy that replaces the Host header', async () => {
    const proxy = createServer((incoming, response) => {
      const options = { method: incoming.method, headers: { ...incoming.headers, host: member.spec.endpoint } };
      const forwarded = request(`http://${member.spec.endpoint}${incoming.url}`, options, (reply) =>
        reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)),
      );
      incoming.pipe(forwarded.on('error', () => response.destroy()));
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    const proxied = await browser.newPage();
    onTestFinished(() => proxied.close().then(() => void proxy.close()));
    const address = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    await open(proxied, address, 'overview');
    expect(await proxied.locator('main').innerText()).toMatch(
      new RegExp(`--cors=http://${address}[^]*proxy_set_header Host`),
    );
  });

  it('shows a deadlock between lock holders', async () => {
    const stop = new AbortController();
    const held = [await demo.first.mutex('x').acquire(), await demo.second.mutex('y').acquire()];
    const waits = Promise.allSettled([
      demo.first.mutex('y').acquire({ signal: stop.signal }),
      demo.second.mutex('x').acquire({ signal: stop.signal }),
    ]);
    for (const address of [['overview'], ['locks'], ['lock', { name: 'mutex/x' }]] as const) {
      await visit(...(address as Address));
      await expect
        .poll(() => page.locator('main').textContent())
        .toMatch(/api-\d waits for mutex [xy], whose holder api-\d waits for mutex [xy]/);
    }
    stop.abort();
    await waits;
    for (const lock of held) await lock.release();
  });

  it('renders names with markup as plain text, at phone width and in the dark theme', async () => {
    const hostile = await startDemo(endpoints(), HOSTILE);
    const key = Buffer.from([0x21, 0xff, 0x25, 0x34, 0x31, 0x00]);
    await hostile.first.kv.put(key, Buffer.from([0xfe, 0x0d]));
    await hostile.first.kv.put(`!${'long'.repeat(1_000)}`, 'v'.repeat(100_000));
    await page.setViewportSize(PHONE);
    await page.emulateMedia({ colorScheme: 'dark' });
    const texts = await check(allScreens(hostile));
    for (const [screen, shown] of Object.entries(texts)) {
      expect(shown, screen).not.toMatch(/[\x1b\u202e]/);
      if (!['overview', 'members', 'leases', 'events'].includes(screen))
        expect(shown, screen).toContain('<img src=x onerror=alert(1)>');
    }
    await visit('keys', { search: '!' });
    await press(page.getByRole('link', { name: '!\\xff%41\\x00' }));
    await act(button('Edit as hex'), 'edit-key', 'fe 0d 00');
    expect((await demo.first.kv.get(key))?.value).toEqual(Uint8Array.of(0xfe, 0x0d, 0));
    await visit('keys', { search: '!' });
    await press(page.getByRole('link', { name: '!longlong' }));
    await expect.poll(text).toContain('Only the first 64.0 KiB are shown');
    await expectAccessible();
    await hostile.close();
    await page.setViewportSize(DESKTOP);
    await page.emulateMedia({ colorScheme: 'light' });
  });

  it('edits, deletes and restores a key, and refuses to overwrite a concurrent change', async () => {
    const value = async () => (await demo.first.kv.get('maintenance'))?.text();
    await visit('key', { key: 'maintenance' });
    await act(button('Edit'), 'edit-key', 'off');
    expect(await value()).toBe('off');
    await page.locator('pre', { hasText: 'off' }).waitFor();
    await press(button('Edit'));
    await page.getByLabel('New value').fill('mine');
    await demo.first.kv.put('maintenance', 'theirs');
    await press(button('Save'));
    await page.getByRole('alert').getByText('has changed since you loaded it').waitFor();
    expectStatus(/409/);
    await page.keyboard.press('Escape');
    await expectAccessible();
    await press(button('Discard the edit'));
    expect(await value()).toBe('theirs');
    await visit('key', { key: 'maintenance', format: 'hex' });
    expect(await text()).toContain('74 68 65 69 72 73');
    await act(button('Delete'), 'delete-key');
    expect(await value()).toBeUndefined();
    await visit('key', { key: 'maintenance', tab: 'history' });
    await act(button('Restore').last(), 'restore-key');
    expect(await value()).toBe('on');
    expect((await audited('edit-key')).map(({ target }) => target).join()).not.toMatch(/mine|"off"/);
  });

  it('releases a lock, revokes a lease, retries a dead letter, and runs and removes a schedule', async () => {
    const { first, worker } = demo;
    const lock = await first.mutex('stuck').acquire();
    await visit('lock', { name: 'mutex/stuck' });
    await act(button('Force release'), 'force-release', 'mutex/stuck');
    await expect.poll(() => lock.state).toBe('lost');

    const lease = await first.lease.grant({ ttl: 120_000 });
    await first.kv.put('temporary', '', { lease });
    await visit('lease', { lease: lease.id });
    await act(button('Revoke'), 'revoke-lease');
    expect(await first.kv.get('temporary')).toBeNull();

    await visit('queue', demo.details.queue);
    await act(button('Retry'), 'retry-dead-letter');
    expect(await first.kv.count({ prefix: 'queue/mail/dead/' })).toBe(0);

    let runs = 0;
    const schedule = await worker.cron('once', { rule: '0 3 1 1 *', timezone: 'UTC' }, () => (runs += 1));
    await expect.poll(() => schedule.next).toBeDefined();
    await visit('schedule', { name: 'once' });
    await act(button('Run now'), 'run-schedule');
    await expect.poll(() => runs).toBe(1);
    await schedule.close();
    await act(button('Remove'), 'remove-schedule', 'once');
    expect(await first.schedules.history('once')).toEqual([]);
  });

  it('transfers the leadership through a follower, and removes a member', async () => {
    const { admin } = demo.first;
    const idOf = async (name: string) => (await admin.members.list()).find((one) => one.name === name)?.id ?? '';
    await admin.members.moveLeader(await idOf(cluster.members[1]?.name ?? ''));
    await cluster.untilSettled();
    // Only the leader knows who renews a lease.
    const lease = await demo.first.lease.grant({ ttl: 3_000 });
    await visit('lease', { lease: lease.id });
    await expect.poll(text).toMatch(/Renewed by\s+api-1/);
    await visit('members');
    const own = page.getByRole('row').filter({ has: page.getByText(member.name, { exact: true }) });
    await act(button('Make leader', own), 'transfer-leadership');
    expect((await cluster.untilSettled()).leader).toBe(member);

    const added = await admin.members.add(['http://127.0.0.1:1'], { learner: true });
    await act(button('Remove', row(added.member.id)), 'remove-member', added.member.id);
    expect(await admin.members.list({ consistency: 'linearizable' })).toHaveLength(3);
  });

  it('pages through 100,000 keys', async () => {
    await fill(member.spec.endpoint, 100_000, 1);
    const texts = await check(allScreens(demo));
    expect(texts['keys']).toMatch(/folder\s+100,000/);
    await visit('keys');
    await press(row('100,000').getByRole('link'));
    await expect.poll(() => page.locator('tbody tr').count()).toBe(50);
    const first = await page.locator('tbody tr').first().innerText();
    await press(page.getByRole('link', { name: 'Next page' }));
    await expect.poll(() => page.locator('tbody tr').first().innerText()).toBe(first.replace('00\t', '50\t'));
  });

  it('logs a user in and out, and shows only what that user may read', async () => {
    // The next refresh of this screen opens the login form.
    await visit('members');
    await enableLogins(endpoints());
    const logIn = async (user: string, password: string) => {
      await tabTo(page.getByLabel('User'));
      await page.keyboard.type(user);
      await page.keyboard.press('Tab');
      await page.keyboard.type(`${password}\n`);
    };
    await page.getByLabel('User').waitFor();
    await logIn('reader', 'wrong');
    await page.getByText('Wrong user name or password.').waitFor();
    await expectAccessible();
    await logIn('reader', 'secret');
    await button('Log out reader').waitFor();
    expect(await page.evaluate('document.cookie + Object.keys(localStorage)')).toBe('theme');

    await visit('keys');
    expect(await text()).toContain('Folders and keys that you may read');
    await expectAccessible();
    await press(page.getByRole('link', { name: 'config/' }));
    await row('limits').first().waitFor();
    await visit('members');
    expect(await button('Remove').count()).toBe(0);
    await press(button('Log out reader'));
    await logIn('root', 'secret');
    await button('Log out root').waitFor();

    // The login expires during an edit.
    await visit('key', { key: 'maintenance' });
    await press(button('Edit'));
    await page.getByLabel('New value').fill('my draft');
    await page.context().clearCookies();
    await page.getByText('Your login has expired').waitFor();
    await logIn('root', 'secret');
    expect(await page.getByLabel('New value').inputValue()).toBe('my draft');
    await press(button('Save'));
    await page.locator('pre.value:not(.diff)', { hasText: 'my draft' }).waitFor();
    expectStatus(/40[13]/);
    const root = createAdmin(endpoints(), { auth: { user: 'root', password: 'secret' } });
    await root.auth.disable();
    root.close();
    // The change of the user resets the route, which must not race with the next test.
    await button('Log out root').waitFor({ state: 'detached' });
  });

  it('renders every screen while a member is down', async () => {
    cluster.members[2]?.kill();
    await visit('members');
    await expect.poll(text).toMatch(/unreachable\s+seen \w+ ago[^]*Broken links/);
    const texts = await check(allScreens(demo));
    expectTexts(texts, {
      overview: /Working, with[^]*2 of 3 members reachable/,
      events: /are missing/,
      clients: /are missing/,
      key: HEALTHY.key,
    });
  });

  it('renders every screen while the cluster has no quorum, and disables the actions', async () => {
    cluster.members[1]?.kill();
    await visit('members');
    await expect.poll(text).toContain('has no leader');
    const texts = await check(allScreens(demo));
    const { key, history, schedule, service, lease } = HEALTHY;
    expectTexts(texts, {
      overview: /Critical: the cluster has no leader/,
      keys: /config\//,
      key,
      history,
      schedule,
      service,
      lease,
    });
    for (const [screen, shown] of Object.entries(texts)) expect(shown, screen).not.toContain('Try again');
    expect(await button('Delete').getAttribute('title')).toBe('Actions need a leader.');
  });

  it('keeps the last data, marked as stale, when its member stops responding', async () => {
    await visit('members');
    member.kill();
    await expect.poll(text).toMatch(/The data is from .*no response from the member[^]*unreachable/);
    await expectAccessible();
    await page.close();
    expectStatus(/net::ERR_/);
  });
});
