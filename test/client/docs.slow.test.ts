/** Checks that the documentation is complete and that its links resolve. Runs no examples. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { ConnectOptions, FileCredentials, PlainOptions, TlsOptions } from '../../client/index.ts';
import { errorReference } from '../../scripts/error-reference.ts';
import { markdownFiles, runnableBlocks } from './doc-blocks.ts';

const root = resolve(import.meta.dirname, '../..');

type OptionName =
  Exclude<keyof ConnectOptions, keyof PlainOptions> | `tls.${keyof TlsOptions}` | `auth.${keyof FileCredentials}`;

/** The compiler rejects this object when an option is added or removed, so it cannot go out of date. */
const connectOptions: Readonly<Record<OptionName, true>> = {
  namespace: true,
  timeout: true,
  connectTimeout: true,
  signal: true,
  proxy: true,
  name: true,
  logger: true,
  waitForOwnLocks: true,
  leaseRenewer: true,
  clock: true,
  random: true,
  transport: true,
  tls: true,
  'tls.ca': true,
  'tls.cert': true,
  'tls.key': true,
  'tls.serverName': true,
  'tls.insecureSkipVerify': true,
  'tls.caFile': true,
  'tls.certFile': true,
  'tls.keyFile': true,
  auth: true,
  'auth.user': true,
  'auth.password': true,
  'auth.passwordFile': true,
};

function read(file: string): string {
  return readFileSync(resolve(root, file), 'utf8');
}

function withoutCodeBlocks(file: string): string {
  return read(file).replaceAll(/^ *```[\s\S]*?^ *```/gm, '');
}

/** Returns the anchors that GitHub generates for the headings of a page. */
function anchorsOf(file: string): ReadonlySet<string> {
  const anchors = new Set<string>();
  for (const [, heading = ''] of withoutCodeBlocks(file).matchAll(/^#+ (.+)$/gm)) {
    const text = heading.replaceAll(/\]\([^)]*\)/g, '').toLowerCase();
    const slug = text.replaceAll(/[^\p{L}\p{N}_ -]/gu, '').replaceAll(' ', '-');
    let anchor = slug;
    for (let repeats = 1; anchors.has(anchor); repeats += 1) anchor = `${slug}-${repeats}`;
    anchors.add(anchor);
  }
  return anchors;
}

/** Returns the relative links of a page, each with the absolute path of its target. */
function linksOf(file: string): readonly { link: string; target: string; anchor: string | undefined }[] {
  const prose = withoutCodeBlocks(file).replaceAll(/`[^`\n]*`/g, '');
  return [...prose.matchAll(/\]\(([^):]+)\)/g)].map(([, link = '']) => {
    const [path = '', anchor] = link.split('#');
    return { link, target: path === '' ? file : resolve(dirname(file), path), anchor };
  });
}

describe('the documentation', () => {
  it('has an up-to-date error reference (npm run docs:reference)', () => {
    expect(read('docs/reference/errors.md')).toBe(errorReference());
  });

  it('lists every option of connect with a type and a default', () => {
    const [, section = ''] =
      /^## Options of `connect`$([\s\S]*?)^## /m.exec(read('docs/reference/client-options.md')) ?? [];
    const rows = [...section.matchAll(/^\| (`.+?) +\| `.+?` +\| \S.*? \| \S.* \|$/gm)];
    const listed = rows.flatMap(([, names = '']) => names.replaceAll('`', '').split(', '));
    expect(listed.toSorted()).toEqual(Object.keys(connectOptions).toSorted());
  });

  it('has no broken relative link or anchor in any Markdown file', async () => {
    const links = (await markdownFiles()).flatMap((file) => linksOf(file).map((link) => ({ file, ...link })));
    expect(links.length).toBeGreaterThan(100);
    const broken = links.filter(({ target, anchor }) => {
      if (!existsSync(target)) return true;
      return anchor !== undefined && target.endsWith('.md') && !anchorsOf(target).has(anchor);
    });
    expect(broken.map(({ file, link }) => `${relative(root, file)}: ${link}`)).toEqual([]);
  });

  it('links to every page from the index', async () => {
    const index = join(root, 'docs/README.md');
    const linked = new Set([
      index,
      ...[index, join(root, 'contributing/adr/README.md')].flatMap(linksOf).map(({ target }) => target),
    ]);
    const pages = await Promise.all(['docs', 'contributing'].map((folder) => markdownFiles(join(root, folder))));
    expect(pages.flat().filter((page) => !linked.has(page))).toEqual([]);
  });

  it.each([
    { name: 'docs/overview.md 1', linesMax: 10 },
    { name: 'client/README.md 1', linesMax: 22 },
  ])('keeps the first code example $name within $linesMax lines', async ({ name, linesMax }) => {
    const example = (await runnableBlocks()).find((block) => block.name === name);
    expect(example?.code.trim().split('\n').length).toBeLessThanOrEqual(linesMax);
  });
});
