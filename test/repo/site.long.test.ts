/** Builds the documentation site under a base path, and reads it in Chromium without a network. */
import { execFile } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { promisify } from 'node:util';
import type { Browser, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { root, sidebar } from '../../scripts/site/pages.ts';
import { markdownFiles } from '../client/doc-blocks.ts';
import { launch } from '../console/browser.ts';
import { requirePeer } from '../harness/etcd.ts';
import { npmEnvironment } from '../harness/package.ts';

const ORIGIN = 'http://docs.test';
const HOME = `${ORIGIN}/quorate/`;
const BUILD_TIMEOUT_MS = 900_000;
const built = join(root, 'scripts/site/dist/html');

interface Parsed {
  readonly ids: readonly string[];
  readonly links: readonly string[];
  readonly resources: readonly string[];
}

/** Runs in the browser. Parsing a page is much cheaper than opening it. */
const PARSE = `(html) => {
  const page = new DOMParser().parseFromString(html, 'text/html');
  const all = (selector, name) => [...page.querySelectorAll(selector)].map((node) => node.getAttribute(name));
  const resources = [...all('[src]', 'src'), ...all('link[href]', 'href')].filter((url) => !url.startsWith('data:'));
  return JSON.stringify({ ids: all('[id]', 'id'), links: all('a[href]', 'href'), resources });
}`;

/** Returns the file that a static web server would send, or undefined if the address is not part of the site. */
function fileOf({ origin, pathname }: URL): string | undefined {
  const address = origin + decodeURIComponent(pathname).replace(/\/$/, '/index.html');
  const file = address.slice(HOME.length);
  return address.startsWith(HOME) && existsSync(join(built, file)) ? file : undefined;
}

it('the sidebar of the site lists every page of the manual', async () => {
  const links = sidebar().flatMap(({ items }) => items.map(({ link }) => `docs${link}.md`));
  const pages = (await markdownFiles(join(root, 'docs'))).map((file) => relative(root, file));
  expect(pages.filter((page) => !links.includes(page))).toEqual(['docs/README.md', 'docs/overview.md']);
});

describe.runIf(requirePeer('chromium'))('the documentation site', () => {
  let browser: Browser;
  let page: Page;
  /** Browser errors, and requests for a missing file or to another host. */
  const problems: string[] = [];

  beforeAll(async () => {
    const env = { ...npmEnvironment(), NODE_ENV: 'production' };
    await promisify(execFile)('npm', ['run', 'docs:site', '--', '--base', '/quorate/'], { cwd: root, env });
    browser = await launch();
  }, BUILD_TIMEOUT_MS);
  afterAll(() => browser?.close());

  beforeEach(async () => {
    page = await browser.newPage();
    page.setDefaultTimeout(120_000);
    page.on('console', (message) => message.type() === 'error' && problems.push(message.text()));
    page.on('pageerror', (error) => problems.push(String(error)));
    await page.route('**', (route) => {
      const file = fileOf(new URL(route.request().url()));
      if (file !== undefined) return route.fulfill({ path: join(built, file) });
      problems.push(route.request().url());
      return route.abort();
    });
  });
  afterEach(async () => {
    await page.close();
    expect(problems.splice(0)).toEqual([]);
  });

  async function open(path: string): Promise<void> {
    await page.goto(HOME + path);
    // Buttons work only after Vue has hydrated the page.
    await page.waitForFunction("Boolean(document.querySelector('#app').__vue_app__)");
  }

  async function openFirstResult(query: string): Promise<void> {
    await open('');
    await page.getByRole('button', { name: 'Search' }).click();
    await page.locator('#localsearch-input').fill(query);
    await page.locator('a.result').first().click();
    await page.waitForURL((url) => url.href !== HOME);
  }

  it('has no broken link or anchor, and embeds nothing from another host', async () => {
    const pages = new Map<string | undefined, Parsed>();
    for (const file of readdirSync(built, { recursive: true, encoding: 'utf8' })) {
      if (!file.endsWith('.html')) continue;
      const html = JSON.stringify(readFileSync(join(built, file), 'utf8'));
      pages.set(file, JSON.parse(await page.evaluate<string>(`(${PARSE})(${html})`)));
    }
    const isBroken = (url: URL) =>
      url.hash === '' ? !fileOf(url) : !pages.get(fileOf(url))?.ids.includes(decodeURIComponent(url.hash.slice(1)));
    const broken = [...pages].flatMap(([file = '', { links, resources }]) =>
      [...links.filter((link) => new URL(link, HOME).origin === ORIGIN), ...resources]
        .filter((link) => isBroken(new URL(link, HOME + file)))
        .map((link) => `${file}: ${link}`),
    );
    expect(pages.get('index.html')?.links).toContain('/quorate/guides/locks.html');
    expect(broken, broken.join('\n')).toEqual([]);
  });

  it.each([
    ['fencing', 'concepts/fencing-tokens.html'],
    ['restore', 'operations/backup.html'],
    ['GRANT_LOST', 'reference/errors.html#GRANT_LOST'],
  ])('leads from a search for %s to %s', async (query, address) => {
    await openFirstResult(query);
    expect(page.url()).toContain(HOME + address);
  });

  it('leads from a search for an export to the API reference, and back to the manual', async () => {
    await openFirstResult('TestClusterOptions');
    await page.getByRole('link', { name: 'TestClusterOptions', exact: true }).click();
    await page.getByRole('heading', { name: 'Interface TestClusterOptions' }).waitFor();
    await page.getByRole('link', { name: 'Manual' }).first().click();
    await expect.poll(() => page.url()).toBe(`${HOME}contents.html`);
  });

  it('starts with the installation and a lock, and shows the testing guide in the sidebar', async () => {
    await page.setViewportSize({ width: 1366, height: 768 });
    await open('');
    await page.getByRole('heading', { name: 'Take a lock' }).waitFor();
    const box = await page.locator('.VPSidebar a[href$="/guides/testing.html"]').boundingBox();
    expect(box?.y).toBeLessThan(700);
  });

  it.each(['', 'guides/locks.html', 'guides/fencing.html', 'operations/kubernetes.html'])(
    'clips no code block of /%s at a width of 1366 px',
    async (path) => {
      await page.setViewportSize({ width: 1366, height: 768 });
      await open(path);
      const overflows = "[...document.querySelectorAll('.vp-doc pre')].map((pre) => pre.scrollWidth - pre.clientWidth)";
      expect(new Set(await page.evaluate<number[]>(overflows))).toEqual(new Set([0]));
    },
  );

  it('fits the width of a phone, where a menu opens the sidebar', async () => {
    await page.setViewportSize({ width: 375, height: 700 });
    await open('contents.html');
    await page.getByRole('button', { name: 'Menu' }).click();
    await page.locator('.VPSidebar a[href$="/guides/locks.html"]').click();
    await page.getByRole('heading', { level: 1, name: 'Locks' }).waitFor();
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(375);
  });

  it('has an API reference that also builds alone', { timeout: BUILD_TIMEOUT_MS }, async () => {
    await rm(join(root, 'client/api-docs'), { recursive: true, force: true });
    await promisify(execFile)('npm', ['run', 'docs:api'], { cwd: root, env: npmEnvironment() });
    expect(readFileSync(join(root, 'client/api-docs/index.html'), 'utf8')).toContain('quorate/fence');
  });
});
