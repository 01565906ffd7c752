/** The gate's test of the built web console in Chromium. console.long.test.ts covers every screen and action. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../client/index.js';
import { requirePeer, useMembers } from '../harness/etcd.js';
import { launch, LISTS, open } from './browser.js';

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

  it('shows the owner of an expiring lock as text, and releases the lock by force', async () => {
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
});
