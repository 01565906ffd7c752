/** What the console's page shows during and after an action, an edit and a change of the page. */
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Client, connect } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { Cluster } from '../../harness/cluster.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { type Address, button, launch, open } from '../browser.ts';

const VIEWPORT = { width: 1280, height: 600 };

describe.runIf(requirePeer('quorate', 'chromium'))("the feedback of the console's page", () => {
  let cluster: Cluster;
  let browser: Browser;
  let client: Client;
  let page: Page;
  const endpoint = () => cluster.members[0]?.spec.endpoint ?? '';
  const visit = (...address: Address) => open(page, endpoint(), ...address);
  const banners = () => page.locator('.banners').textContent();
  const stored = async (key: string) => (await client.kv.get(key))?.text();

  beforeAll(async () => {
    [cluster, browser] = await Promise.all([Cluster.start({ program: 'quorate', size: 2 }), launch()]);
    client = await connect(endpoint(), { logger: silentLogger });
  });
  beforeEach(async () => {
    page = await browser.newPage({ viewport: VIEWPORT });
    page.setDefaultTimeout(60_000);
  });
  afterEach(() => page.close());
  afterAll(async () => {
    await Promise.all([browser?.close(), client?.close({ timeout: 0 })]);
    await cluster?.end();
  });

  async function isInView(element: Locator): Promise<boolean> {
    const box = await element.boundingBox();
    return box !== null && box.y > -1 && box.y + box.height <= VIEWPORT.height;
  }

  async function confirm(control: Locator): Promise<void> {
    await control.click();
    await page.locator('dialog [type=submit]').click();
    await page.getByRole('dialog').waitFor({ state: 'detached' });
  }

  async function edit(key: string, before: string | Uint8Array, after: string): Promise<void> {
    await client.kv.put(key, before);
    await visit('key', { key });
    await page.getByRole('button', { name: 'Edit' }).click();
    await page.getByLabel('New value').fill(after);
  }

  it('reports an action as a past event, and removes the report after a while', async () => {
    await page.clock.install();
    await visit('members');
    await confirm(button(page, 'Make leader'));
    expect.soft(await banners()).toMatch(/The leadership was transferred to/);
    await cluster.untilSettled();
    const schedule = await client.cron('yearly', { rule: '0 3 1 1 *', timezone: 'UTC' }, () => undefined);
    await expect.poll(() => schedule.next).toBeDefined();
    await visit('schedule', { name: 'yearly' });
    await confirm(button(page, 'Run now'));
    expect.soft(await banners()).not.toContain('is pending');
    await page.getByText('A run was requested').hover();
    await page.clock.fastForward(10_000);
    expect(await banners()).toContain('A run was requested');
    await page.mouse.move(0, 0);
    await page.clock.fastForward(10_000);
    await expect.poll(banners).toBe('');
  });

  it('shows the result of an action at the end of a long list, until the next action', async () => {
    const queue = client.queue('reports', { value: z.number() });
    await Promise.all(Array.from({ length: 40 }, (_, id) => queue.schedule(`s${id}`, { every: 3_600_000 }, id)));
    await visit('queue', { name: 'reports', view: 'schedules' });
    const last = button(page, 'Run now').last();
    await confirm(last);
    expect(await isInView(page.getByText('was added'))).toBe(true);
    expect(await isInView(page.locator('h1'))).toBe(false);
    await last.click();
    await expect.poll(banners).toBe('');
  });

  it('shows the error of an action in a dialog that is higher than the window', async () => {
    await edit('tall', 'old', 'line\n'.repeat(60));
    await client.kv.put('tall', 'theirs');
    await button(page, 'Save').focus();
    await page.getByRole('dialog').evaluate((dialog) => dialog.scrollTo(0, 0));
    await page.keyboard.press('Enter');
    await expect.poll(() => isInView(page.getByText('has changed since you loaded it'))).toBe(true);
  });

  it('starts the next page of a list, and the target of a link, at the top', async () => {
    const keys = Array.from({ length: 100 }, (_, place) => [`list/${100 + place}`, `list/199x/${place}`]);
    await Promise.all(
      keys
        .flat()
        .slice(2)
        .map((key) => client.kv.put(key, '')),
    );
    await visit('keys', { search: 'list/' });
    await page.getByRole('link', { name: 'Next page' }).click();
    await page.getByRole('link', { name: 'First page' }).waitFor();
    expect(await isInView(page.locator('tbody tr').first())).toBe(true);
    await page.getByRole('link', { name: '199x/' }).click();
    const heading = page.getByRole('heading', { name: 'list/199x/' });
    await heading.waitFor();
    expect(await isInView(heading)).toBe(true);
  });

  it('asks before it saves invalid JSON over valid JSON', async () => {
    await edit('json', '{"a":1}', '{"a":1,}');
    await button(page, 'Save').click();
    await page.getByRole('alert').getByText('not valid JSON').waitFor();
    // A repeated key press does not answer the question with yes.
    await page.keyboard.press('Enter');
    await button(page, 'Save').click();
    expect(await stored('json')).toBe('{"a":1}');
    await button(page, 'Save anyway').click();
    await expect.poll(() => stored('json')).toBe('{"a":1,}');
  });

  it.each([
    ['valid JSON', '{"a":1}', '{"a":2}', '{"a":2}'],
    ['text', 'on', '{', '{'],
    ['hex that resembles a JSON number', Uint8Array.of(0x80), '41 42', 'AB'],
  ])('saves %s without a question', async (key, before, after, expected) => {
    await edit(key, before, after);
    await button(page, 'Save').click();
    await expect.poll(() => stored(key)).toBe(expected);
  });

  it('shows the changes in one long line, in the editor and in the history', async () => {
    const line = (word: string) => `{"a":"${'x'.repeat(9_000)}${word}${'😀'.repeat(4_000)}","b":"${word}"}`;
    await edit('long', line('old'), line('new'));
    const expectChanges = async (): Promise<void> => {
      expect(await page.locator('.diff del mark').allInnerTexts()).toEqual([expect.stringMatching(/^old/), 'old']);
      expect(await page.locator('.diff ins mark').allInnerTexts()).toEqual([expect.stringMatching(/^new/), 'new']);
      const shown = await page.locator('.diff').innerText();
      expect(shown.length).toBeLessThan(1_000);
      expect(shown.isWellFormed()).toBe(true);
    };
    await expectChanges();
    await button(page, 'Save').click();
    await page.getByText('The value was saved').waitFor();
    await visit('key', { key: 'long', tab: 'history' });
    await expectChanges();
  });

  it('asks before Escape discards an edit, however often it is pressed', async () => {
    await edit('draft', 'old', 'mine');
    for (let presses = 0; presses < 4; presses += 1) await page.keyboard.press('Escape');
    await button(page, 'Keep editing').click();
    expect(await page.getByLabel('New value').inputValue()).toBe('mine');
    await page.keyboard.press('Escape');
    await button(page, 'Discard the edit').click();
    await page.locator('dialog').waitFor({ state: 'detached' });
    await button(page, 'Edit').click();
    expect(await page.getByLabel('New value').inputValue()).toBe('old');
    await page.getByRole('dialog').press('Escape');
    await page.locator('dialog').waitFor({ state: 'detached' });
  });

  it('links from the banner of a member without a leader to the advice', async () => {
    cluster.members[1]?.kill();
    await visit('keys');
    await page.getByText('has no leader').waitFor();
    await page.locator('.banners').getByRole('link').click();
    await page.locator('.finding.critical', { hasText: 'no leader' }).getByText('What to do').waitFor();
  });
});
