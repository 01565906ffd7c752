/** The dialogs, banners, searches and tables of the console's page. */
import type { Browser, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Client, connect, workSet } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { requirePeer, useMembers } from '../../harness/etcd.ts';
import { type Address, button, launch, open } from '../browser.ts';

describe.runIf(requirePeer('quorate', 'chromium'))("the console's page", () => {
  const cluster = useMembers('quorate', 1);
  let browser: Browser;
  let client: Client;
  let page: Page;
  const visit = (...address: Address) => open(page, cluster().endpoints[0] ?? '', ...address);
  const text = () => page.locator('main').innerText();

  beforeAll(async () => {
    client = await connect(cluster().endpoints, { name: 'connector-hub-7d9f8b-x2k4q', logger: silentLogger });
    browser = await launch();
  });
  beforeEach(async () => {
    page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
    page.setDefaultTimeout(60_000);
  });
  afterEach(() => page.close());
  afterAll(() => Promise.all([browser?.close(), client?.close({ timeout: 0 })]));

  it('keeps the text after an edit conflict, saves it, and shows the banner only once', async () => {
    await client.kv.put('contested', 'old');
    await visit('key', { key: 'contested' });
    await button(page, 'Edit').click();
    await page.getByLabel('New value').fill('mine');
    await client.kv.put('contested', 'theirs');
    await button(page, 'Save').click();
    expect(await page.getByLabel('Current value').inputValue()).toBe('theirs');
    expect(await page.getByLabel('New value').inputValue()).toBe('mine');
    await button(page, 'Save').click();
    await page.getByText('The value was saved').waitFor();
    expect((await client.kv.get('contested'))?.text()).toBe('mine');
    await visit('members');
    await page.goBack();
    await page.locator('pre', { hasText: 'mine' }).waitFor();
    expect(await text()).not.toContain('was saved');
  });

  it('closes a dialog for good when the route changes', async () => {
    for (const key of ['first', 'second']) {
      await client.kv.put(key, '');
      await visit('key', { key });
    }
    await button(page, 'Delete').click();
    await page.getByRole('dialog').waitFor();
    for (const [key, move] of [
      ['first', 'goBack'],
      ['second', 'goForward'],
    ] as const) {
      await page[move]();
      await page.getByRole('heading', { name: key, exact: true }).waitFor();
      expect(await page.getByRole('dialog').count()).toBe(0);
    }
  });

  it("refreshes a key's history", async () => {
    await visit('key', { key: 'later', tab: 'history' });
    await client.kv.put('later', 'written');
    await expect.poll(text).toContain('+ written');
  });

  it('trims a search, repeats an unchanged one, and keeps the spaces of a link', async () => {
    await client.kv.put(' padded/ key ', 'reached');
    await client.kv.put('plain/1', '');
    await visit('keys', { view: 'size' });
    await page.getByLabel('Key starts with').fill('  plain/ ');
    await button(page, 'Search').click();
    await page.getByRole('link', { name: '1', exact: true }).waitFor();
    await client.kv.put('plain/2', '');
    await button(page, 'Search').click();
    // The screen's own refresh would take a minute.
    await page.getByRole('link', { name: '2', exact: true }).waitFor({ timeout: 30_000 });
    await visit('keys');
    await page.getByRole('link', { name: 'padded/' }).click();
    await page.getByRole('heading', { name: 'padded/' }).waitFor();
    await Promise.all([page.waitForResponse(/view\/keys/), button(page, 'Search').click()]);
    await page.getByRole('table').getByRole('link', { name: 'key' }).click();
    await expect.poll(text).toContain('reached');
  });

  it('wraps a long error, and not the keys and owners beside it', async () => {
    await client.kv.put('tenants/acme-corporation-eu', '1');
    const connectors = workSet(client, 'connectors', { prefix: 'tenants/', value: z.number() });
    connectors.run(() => Promise.reject(new Error('no route to the host '.repeat(25)))).catch(() => undefined);
    await visit('work-set', { name: 'connectors' });
    const row = page.getByRole('row').filter({ hasText: 'no route' });
    await row.waitFor();
    for (const name of ['acme-corporation-eu', 'connector-hub'])
      expect(await row.getByText(name).evaluate((one) => one.getClientRects().length), name).toBe(1);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(1280);
  });
});
