import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';

const source = readFileSync(new URL('exceptions.ts', import.meta.url), 'utf8');
/** Each section starts with "Contract" and its heading, as a quote does. */
const sections = readFileSync('contributing/recipe-contract.md', 'utf8')
  .split(/^## /m)
  .map((text) =>
    `Contract, ${text}`
      .replaceAll(/\[([^\]]+)\]\([^)]+\)/g, '$1')
      .replaceAll('**', '')
      .replaceAll(/\s+/g, ' '),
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
