/** `quorate --help` and the generated reference page. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { etcdFlagReference } from '../../../scripts/etcd-flag-reference.ts';
import { flagReference } from '../../../scripts/flag-reference.ts';
import { optionNames } from '../../../server/config/config-options.ts';
import { usage } from '../../../server/config/usage.ts';

it('--help lists every flag once, on its own line', () => {
  const listed = usage().match(/(?<=^ +--)[a-z-]+/gm);
  expect(listed).toEqual(['config-file', 'version', 'help', ...optionNames]);
});

it('--help fits into 120 columns', () => {
  expect(usage()).not.toMatch(/^.{121}/m);
});

it('docs/reference/server-flags.md is up to date (npm run docs:reference)', () => {
  const page = new URL('../../../docs/reference/server-flags.md', import.meta.url);
  expect(readFileSync(page, 'utf8')).toBe(flagReference());
});

it('docs/reference/etcd-flags.md is up to date (npm run docs:reference), and lists each flag once', () => {
  const page = readFileSync(new URL('../../../docs/reference/etcd-flags.md', import.meta.url), 'utf8');
  expect(page).toBe(etcdFlagReference());
  const listed = page.match(/(?<=^\|[^|\n]*`--)[a-z0-9-]+/gm) ?? [];
  expect(listed).toEqual(expect.arrayContaining(['name', 'cert-file', 'bcrypt-cost', 'discovery']));
  expect(listed).toEqual([...new Set(listed)]);
});
