import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';

const source = readFileSync(new URL('exceptions.ts', import.meta.url), 'utf8');
const sections = readFileSync('docs/concepts/recipe-contract.md', 'utf8')
  .split(/^## /m)
  .map((text) =>
    text
      .replaceAll(/\[([^\]]+)\]\([^)]+\)/g, '$1')
      .replaceAll('**', '')
      .replaceAll(/\s+/g, ' '),
  );

it('every exception has a quote', () => {
  expect(source.match(/"\s+\*\/\nexport /g)?.length).toBe(source.match(/^export /gm)?.length);
});

it('every quote is in its section of the recipe contract', () => {
  const quotes = [...source.matchAll(/Contract, ([^:]+): "(.+)"/g)];
  const missing = quotes.filter(
    ([, heading = '', quote = '']) => !sections.some((text) => text.startsWith(heading) && text.includes(quote)),
  );
  expect(quotes).not.toEqual([]);
  expect(missing.map(([line]) => line)).toEqual([]);
});
