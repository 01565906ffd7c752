import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';

const source = readFileSync(new URL('exceptions.ts', import.meta.url), 'utf8');
const PAGES = { Contract: 'docs/concepts/recipe-contract.md', Shutdown: 'docs/guides/shutdown.md' };
/** Each section starts with the name of its page and its heading, as a quote does. */
const sections = Object.entries(PAGES).flatMap(([page, path]) =>
  readFileSync(path, 'utf8')
    .split(/^## /m)
    .map((text) =>
      `${page}, ${text}`
        .replaceAll(/\[([^\]]+)\]\([^)]+\)/g, '$1')
        .replaceAll('**', '')
        .replaceAll(/\s+/g, ' '),
    ),
);

it('every exception has a quote', () => {
  expect(source.match(/"\s+\*\/\nexport /g)?.length).toBe(source.match(/^export /gm)?.length);
});

it('every quote is in its section of the docs', () => {
  const quotes = [...source.matchAll(/(\w+, [^:\n]+): "(.+)"/g)];
  const missing = quotes.filter(
    ([, heading = '', quote = '']) => !sections.some((text) => text.startsWith(heading) && text.includes(quote)),
  );
  expect(quotes).not.toEqual([]);
  expect(missing.map(([line]) => line)).toEqual([]);
});
