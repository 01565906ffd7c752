/** The screens of leases, events, keys, locks, clients and members, as an operator uses them. */
import type { Browser, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { runCtl } from '../../ctl/fake-host.ts';
import { Cluster, type ClusterMember } from '../../harness/cluster.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { button, launch, logIn, open } from '../browser.ts';
import { inBackground, startTimedMember } from '../timed-member.ts';

const HOUR_MS = 3_600_000;

describe.runIf(requirePeer('quorate', 'chromium'))("the console's screens of the cluster", () => {
  let browser: Browser;
  let page: Page;
  const text = () => page.locator('main').innerText();
  const row = (hasText: string) => page.getByRole('row').filter({ hasText });
  const link = (name: string) => page.locator('main').getByRole('link', { name, exact: true });
  const confirm = (name: string) => page.getByRole('dialog').getByRole('button', { name, exact: true }).click();

  beforeAll(async () => {
    browser = await launch();
  });
  beforeEach(async () => {
    page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
    page.setDefaultTimeout(20_000);
  });
  afterEach(() => page.close());
  afterAll(() => browser?.close());

  it.each([0, 1])('lists the revocation of a lease with %i locks as an event', async (locks) => {
    const { url, client } = await startTimedMember();
    const app = await client('billing');
    const [lease, own] = [await app.lease.grant({ ttl: HOUR_MS }), await app.lease.grant({ ttl: HOUR_MS })];
    for (const key of ['a', 'b']) await app.kv.put(key, '', { lease });
    if (locks > 0) await app.mutex('stock').acquire({ lease });
    await own.revoke();
    await open(page, url, 'lease', { lease: lease.id });
    await button(page, 'Revoke').click();
    await confirm('Revoke');
    await page.getByText('was revoked').waitFor();
    await open(page, url, 'events');
    expect(await row('lease-revoked').allInnerTexts()).toEqual([
      expect.stringMatching(`lease ${lease.id}, client "billing", 2 keys, ${locks} locks?, from "web console" at 127`),
    ]);
    expect(await row('grant-revoked').filter({ hasText: lease.id }).count()).toBe(locks);
  });

  it.each(['key', 'lock'])('asks again if a lease has gained a %s while its dialog was open', async (kind) => {
    const { url, client } = await startTimedMember();
    const app = await client('billing');
    const lease = await app.lease.grant({ ttl: HOUR_MS });
    const attach = (name: string) =>
      kind === 'key' ? app.kv.put(name, '', { lease }) : app.mutex(name).acquire({ lease });
    await attach('a');
    await open(page, url, 'lease', { lease: lease.id });
    await button(page, 'Revoke').click();
    await attach('b');
    await confirm('Revoke');
    await page.getByRole('dialog').getByText('so it was not revoked').waitFor();
    expect(await page.getByRole('dialog').innerText()).toContain(`2 ${kind}s`);
    expect((await app.lease.timeToLive(lease.id)).remainingMs).toBeGreaterThan(0);
    // A client that keeps attaching must not prevent the revocation.
    await attach('c');
    await confirm('Revoke');
    await page.getByText('was revoked').waitFor();
  });

  it("shows a lease's client and user to root and to that user only", async () => {
    const { url, server, clock, enableAuth, toolsOf } = await startTimedMember();
    await enableAuth({ ann: ['readwrite', 'shop/'], bob: ['read', 'shop/'] });
    const auth = { user: 'ann', password: 'secret' };
    const app = await connect(server, { name: 'billing', auth, clock, logger: silentLogger });
    onTestFinished(() => app.close({ timeout: 0 }));
    const lease = await app.lease.grant({ ttl: HOUR_MS });
    await open(page, url, 'lease', { lease: lease.id });
    await logIn(page, 'ann');
    await expect.poll(text).toMatch(/Client\s+billing\s+User\s+ann/);
    const [root, bob] = [await toolsOf('root'), await toolsOf('bob')];
    expect((await root.ctl('leases', 'show', lease.id)).output).toMatch(/client:\s+billing\s+user:\s+ann/);
    expect(JSON.stringify(await root.screen('leases', { search: 'ann' }))).toContain(lease.id);
    expect(JSON.stringify(await bob.screen('lease', { lease: lease.id }))).not.toMatch(/billing|"ann"/);
    expect(JSON.stringify(await bob.screen('leases', { search: 'billing' }))).not.toContain(lease.id);
    expect((await bob.ctl('leases', 'show', lease.id)).output).not.toMatch(/billing|ann/);
    await root.ctl('leases', 'revoke', lease.id);
    expect((await root.ctl('events')).output).toMatch(/client "billing", user "ann", 0 keys, .* by "root"/);
    expect((await bob.ctl('events')).output).toMatch(/a lease was revoked$/m);
  });

  it.each([
    ['one key', 'app/b', ['b']],
    ['a range', { start: 'app/b', end: 'app/d' }, ['b', 'c']],
    ['one prefix', { prefix: 'app/' }, ['a', 'b', 'c', 'd']],
  ] as const)('lists the keys of a user with permission on %s', async (_, range, names) => {
    const { url, client, enableAuth, toolsOf } = await startTimedMember();
    const { kv, admin } = await client('setup', '');
    for (const key of ['app/a', 'app/b', 'app/c', 'app/d', 'hidden/a']) await kv.put(key, `value of ${key}`);
    await admin.roles.add('partial');
    await admin.roles.grantPermission('partial', 'read', range);
    await admin.users.add('ann', 'secret');
    await admin.users.grantRole('ann', 'partial');
    await enableAuth({});
    await open(page, url, 'keys');
    await logIn(page, 'ann');
    await expect.poll(text).toMatch(new RegExp(`app/\\s+folder\\s+${names.length}`));
    expect(await text()).not.toContain('hidden');
    await link('app/').click();
    await link('b').waitFor();
    expect(await page.getByRole('table').getByRole('link').allInnerTexts()).toEqual(names);
    await link('b').click();
    await page.getByText('value of app/b').waitFor();
    await open(page, url, 'key', { key: 'hidden/a' });
    await link('All keys that you may read').click();
    await link('app/').waitFor();
    const { ctl } = await toolsOf('ann');
    expect((await ctl('ls', 'app', '-o', 'raw')).output).toBe(names.map((name) => `app/${name}\n`).join(''));
  });

  it("does not count a session's keepalives as writes", async () => {
    const { url, client, clock } = await startTimedMember();
    await client('reader');
    await (await client('writer')).kv.put('once', '');
    await clock.advance(15.5 * 60_000);
    await open(page, url, 'clients');
    expect(await row('writer').innerText()).toMatch(/\s15m[^]* ago/);
    expect(await row('reader').innerText()).toMatch(/none in 15m/);
  });

  it('shows the lock-delay before, during and after a forced release', async () => {
    const { url, client, clock, ctl } = await startTimedMember();
    await (await client('holder')).mutex('stock').acquire({ lockDelay: 45_000 });
    inBackground((await client('waiter')).mutex('stock').acquire());
    await open(page, url, 'lock', { name: 'shop/mutex/stock' });
    await button(page, 'Force release').click();
    expect(await page.getByRole('dialog').innerText()).toContain('lock-delay of 45s');
    await page.getByRole('dialog').getByRole('textbox').fill('shop/mutex/stock');
    await confirm('Force release');
    await expect.poll(() => page.locator('.banners').innerText()).toContain('lock-delay of 45s');
    await clock.advance(15_500);
    await expect.poll(() => row('in lock-delay').innerText()).toMatch(/29s left/);
    expect((await ctl('locks', 'show', 'shop/mutex/stock')).output).toMatch(/delay ends in:\s+29s/);
    await open(page, url, 'locks');
    expect(await row('stock').innerText()).toMatch(/lock-delay, 29s left/);
  });

  describe('with three members', () => {
    let cluster: Cluster;
    const first = (): ClusterMember => cluster.members[0] as ClusterMember;
    const transfer = async (): Promise<void> => {
      const { leader } = await cluster.untilSettled();
      const next = cluster.members.find((member) => member !== leader);
      await open(page, first().spec.endpoint, 'members');
      const own = page.getByRole('row').filter({ has: page.getByText(next?.name ?? '', { exact: true }) });
      await own.getByRole('button', { name: 'Make leader' }).click();
      await Promise.all([page.waitForResponse(/action\/transfer-leadership/), confirm('Make leader')]);
      await cluster.untilSettled();
    };

    beforeAll(async () => {
      cluster = await Cluster.start({ program: 'quorate', size: 3 });
    }, 120_000);
    afterAll(() => cluster?.end());

    it("finds a lease by its client's name after a leader change", async () => {
      const { endpoint } = first().spec;
      const app = await connect(endpoint, { name: 'Billing-7', logger: silentLogger });
      onTestFinished(() => app.close({ timeout: 0 }));
      const lease = await app.lease.grant({ ttl: HOUR_MS });
      await runCtl(['leases', 'grant', '600'], { environment: { QUORATE_ENDPOINTS: endpoint } });
      await transfer();
      await open(page, endpoint, 'leases');
      await page.getByRole('searchbox').or(page.getByRole('textbox')).fill('billing');
      await button(page, 'Search').click();
      await expect.poll(() => page.locator('tbody tr').allInnerTexts()).toEqual([expect.stringContaining(lease.id)]);
      await link('Billing-7').click();
      await page.getByRole('heading', { name: 'Billing-7' }).waitFor();
      await link(lease.id).click();
      await expect.poll(text).toMatch(/Client\s+Billing-7/);
    });

    it('does not count transfers as losses of the leader', async () => {
      for (let count = 0; count < 3; count += 1) await transfer();
      await open(page, first().spec.endpoint, 'overview');
      expect(await text()).not.toMatch(/the leader was lost/i);
    });

    it('links from a member that is down to the advice', async () => {
      cluster.members[2]?.kill();
      await open(page, first().spec.endpoint, 'members');
      await page.getByText(`${cluster.members[2]?.name} is unreachable`).waitFor();
      await link('The Overview has advice').click();
      await page.getByRole('heading', { name: 'Overview' }).waitFor();
    });
  });
});
