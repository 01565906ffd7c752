/** The state of the console's page belongs to one login, in every tab. */
import type { Browser, BrowserContext, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { requirePeer, useMembers } from '../../harness/etcd.ts';
import { type Address, button, enableLogins, launch, logIn, open } from '../browser.ts';

const SECRET: Address = ['key', { key: 'vault/token' }];
const TRACES = /vault|hunter2|my draft|was saved/;

describe.runIf(requirePeer('quorate', 'chromium'))('the logins of the console', () => {
  const cluster = useMembers('quorate', 1);
  const endpoint = () => cluster().endpoints[0] ?? '';
  let browser: Browser;
  let context: BrowserContext;
  let page: Page;
  let edits = 0;

  beforeAll(async () => {
    const client = await connect(endpoint());
    await client.kv.put('vault/token', 'hunter2');
    await client.close();
    await enableLogins([endpoint()]);
    browser = await launch();
  });
  beforeEach(async () => {
    context = await browser.newContext();
    context.setDefaultTimeout(60_000);
    page = await tab(...SECRET);
    await logIn(page, 'root');
  });
  afterEach(() => context.close());
  afterAll(() => browser?.close());

  async function tab(...address: Address): Promise<Page> {
    const opened = await context.newPage();
    await open(opened, endpoint(), ...address);
    return opened;
  }

  /** Returns the URL, the title, the markup and the contents of the fields. */
  const everything = (one: Page) =>
    one.evaluate<string>(
      `[location.href, document.documentElement.outerHTML, ...[...document.querySelectorAll('input, textarea')].map(({ value }) => value)].join()`,
    );
  const hide = (one: Page) => one.evaluate(`Object.defineProperty(document, 'hidden', { value: true }), undefined`);

  /** Leaves a success banner and an open dialog on the screen of the secret. */
  async function startDraft(): Promise<void> {
    const saved = `hunter2-${(edits += 1)}`;
    await button(page, 'Edit').click();
    await page.getByLabel('New value').fill(saved);
    await button(page, 'Save').click();
    await page.locator('pre:not(.diff)', { hasText: saved }).waitFor();
    await button(page, 'Edit').click();
    await page.getByLabel('New value').fill('my draft');
  }

  async function expectLoginForm(one: Page): Promise<void> {
    await button(one, 'Log in').waitFor();
    expect(await everything(one)).not.toMatch(TRACES);
  }

  it('shows the next user of a tab nothing of the previous one, not even after Back', async () => {
    await open(page, endpoint(), 'keys', { search: 'vault/' });
    await button(page, 'Log out root').click();
    await expectLoginForm(page);
    await logIn(page, 'reader');
    expect(await everything(page)).not.toMatch(TRACES);
    await page.goBack();
    await page.waitForResponse(/view\/overview/);
    expect(await everything(page)).not.toMatch(TRACES);
  });

  it.each(['reader', 'root'])('ends the state of all tabs at a logout, before %s logs in', async (user) => {
    await startDraft();
    const hidden = await tab('key', { key: 'vault/token', tab: 'history' });
    await hide(hidden);
    const failed = await tab('key', { key: 'vault/token', tab: 'vault' });
    await button(failed, 'Try again').waitFor();
    await hide(failed);
    const last = await tab('keys', { search: 'vault/', view: 'size' });
    await button(last, 'Log out root').click();
    const tabs = [page, hidden, failed, last];
    for (const one of tabs) await expectLoginForm(one);
    await logIn(page, user);
    for (const one of tabs) {
      await button(one, `Log out ${user}`).waitFor();
      expect(await everything(one)).not.toMatch(TRACES);
    }
  });

  it('returns only the screen and the draft to the same user after an expired login', async () => {
    await startDraft();
    await context.clearCookies();
    await expectLoginForm(page);
    await logIn(page, 'root');
    expect(await page.getByLabel('New value').inputValue()).toBe('my draft');
    expect(await everything(page)).not.toContain('was saved');
  });

  it('drops the draft and the hidden tabs of an expired login when another user logs in', async () => {
    await startDraft();
    const hidden = await tab(...SECRET);
    await hide(hidden);
    await context.clearCookies();
    await expectLoginForm(page);
    await logIn(page, 'reader');
    await button(hidden, 'Log out reader').waitFor();
    for (const one of [page, hidden]) expect(await everything(one)).not.toMatch(TRACES);
  });

  it('drops all state when the cookie changes without an announcement', async () => {
    await startDraft();
    const data = { user: 'reader', password: 'secret' };
    await context.request.post(`http://${endpoint()}/console/api/login`, { data, headers: { 'quorate-console': '1' } });
    await button(page, 'Log out reader').waitFor();
    expect(await everything(page)).not.toMatch(TRACES);
  });

  it('clears all tabs before the member has responded to a logout', async () => {
    await startDraft();
    const other = await tab(...SECRET);
    await context.route('**/api/logout', () => undefined);
    await button(other, 'Log out root').click();
    for (const one of [page, other]) await expect.poll(() => everything(one)).not.toMatch(TRACES);
  });

  it('clears a page that has missed a pending logout in the back/forward cache', async () => {
    await page.getByText('hunter2').first().waitFor();
    await context.route('**/api/logout', (route) => route.abort());
    // Playwright disables that cache. A page in it receives no storage event, and neither does the page that writes.
    await page.evaluate(`localStorage.setItem('pending-logout', 'yes')`);
    await page.evaluate(`dispatchEvent(new PageTransitionEvent('pageshow', { persisted: true }))`);
    await expect.poll(() => everything(page), { timeout: 10_000 }).not.toMatch(TRACES);
  });

  it('reports a failed logout, and completes it when the member is back, also after a reload', async () => {
    await context.route('**/api/logout', (route) => route.abort());
    await button(page, 'Log out root').click();
    const failure = page.getByRole('alert').getByText('no response from the member');
    await failure.waitFor();
    expect(await everything(page)).not.toMatch(TRACES);
    await page.reload();
    await failure.waitFor();
    await context.unrouteAll();
    await expectLoginForm(page);
    expect(await context.cookies()).toEqual([]);
    await logIn(page, 'reader');
  });
});
