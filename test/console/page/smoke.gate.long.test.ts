/** The gate's test of the built web console in Chromium. console.long.test.ts covers every screen and action. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { connect, workSet } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { requirePeer, useMembers } from '../../harness/etcd.ts';
import { launch, LISTS, open } from '../browser.ts';

describe.runIf(requirePeer('quorate', 'chromium'))('the web console', () => {
  const cluster = useMembers('quorate', 1);

  it('opens every list and edits a key without a browser error', async () => {
    const [endpoint = ''] = cluster().endpoints;
    const client = await connect(endpoint);
    onTestFinished(() => client.close());
    await client.kv.put('greeting', 'hello');
    const browser = await launch();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    const errors: string[] = [];
    page.on('console', (message) => message.type() === 'error' && errors.push(message.text()));
    page.on('pageerror', (error) => errors.push(String(error)));

    for (const screen of LISTS) await open(page, endpoint, screen);
    const shape = await page.evaluate(`(({ scrollWidth, clientWidth, firstChild: text }) => {
      const id = new Range();
      id.setStart(text, 'cluster '.length);
      id.setEnd(text, text.length);
      return { isClipped: scrollWidth > clientWidth, idLines: id.getClientRects().length };
    })(document.querySelector('.cluster'))`);
    expect(shape).toEqual({ isClipped: false, idLines: 1 });
    await open(page, endpoint, 'key', { key: 'greeting' });
    await page.locator('pre', { hasText: 'hello' }).waitFor();
    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    await page.getByLabel('New value').fill('goodbye');
    await page.getByRole('button', { name: 'Save', exact: true }).click();
    await page.locator('pre', { hasText: 'goodbye' }).waitFor();
    await expect.poll(async () => (await client.kv.get('greeting'))?.text()).toBe('goodbye');
    expect(errors).toEqual([]);
  });

  it('shows the owner of an expiring lock as text, and releases the lock by force', { tags: 'expensive' }, async () => {
    const [endpoint = ''] = cluster().endpoints;
    const client = await connect(endpoint);
    onTestFinished(() => client.close());
    const owner = '<b>checkout</b>';
    const lock = await client.mutex('order').acquire({ duration: 2.5 * 86_400_000 - 1_000, owner });
    const browser = await launch();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    const row = page.getByRole('row').filter({ hasText: owner }).filter({ hasText: '2d11h' });

    await open(page, endpoint, 'locks');
    await row.getByRole('link', { name: 'order' }).click();
    await row.getByRole('button', { name: 'Force release' }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByRole('textbox').fill('mutex/order');
    await dialog.getByRole('button', { name: 'Force release' }).click();
    await page.getByRole('cell', { name: 'forced' }).waitFor();
    await expect.poll(() => lock.state).toBe('lost');
  });

  it('pages, searches and filters the items of a work set', { tags: 'expensive' }, async () => {
    const [endpoint = ''] = cluster().endpoints;
    const client = await connect(endpoint, { name: 'hub-1', namespace: 'shop/', logger: silentLogger });
    onTestFinished(() => client.close());
    const keys = Array.from({ length: 120 }, (_, place) => `t${100 + place}`);
    await Promise.all(keys.map((key) => client.kv.put(`tenants/${key}`, '1')));
    const connectors = workSet(client, 'connectors', { prefix: 'tenants/', value: z.number() });
    void connectors.run(({ key }) => key === 't217' && Promise.reject(new Error('no route')), { ttl: 120_000 });
    const states = async () => (await connectors.list()).map(({ state }) => state);
    await expect.poll(states).toEqual(keys.map((key) => (key === 't217' ? 'failing' : 'running')));
    const browser = await launch();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    const rows = () =>
      page
        .getByRole('row')
        .filter({ hasText: /^shop\/tenants\/t\d{3}/ })
        .allInnerTexts();

    await open(page, endpoint, 'work-sets');
    await page.getByRole('link', { name: 'shop/work-sets/connectors' }).click();
    await expect.poll(rows).toHaveLength(50);
    expect((await rows())[0]).toMatch(/t217\s+failing\s+hub-1\s+\d+\s+-\s+no route/);
    await page.getByRole('link', { name: 'Next page' }).click();
    await expect.poll(async () => (await rows())[0]).toMatch(/t149\s+running\s+hub-1/);
    await page.getByLabel('Search').fill('T21');
    await page.keyboard.press('Enter');
    await expect.poll(rows).toHaveLength(10);
    await page.getByLabel('State').selectOption('running');
    await expect.poll(rows).toHaveLength(9);
  });
});
