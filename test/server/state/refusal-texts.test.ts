/**
 * A refusal's text counts toward its session's limit of cached replies, so members with texts of different lengths could
 * diverge during a rolling upgrade. Add lines to the golden file with `-u`, but never change the length of a released text.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';

const STATE = join(import.meta.dirname, '../../../server/state');

it("the state machine's error texts match a golden file, because they are stored in cached replies", async () => {
  const texts = readdirSync(STATE, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .flatMap((file) => [...readFileSync(join(STATE, file), 'utf8').matchAll(/refuse\(\s*'(\w+)',\s*(['`])(.*?)\2/g)])
    .map(([, code, , text = '']) => `${code} "${text.replaceAll(/\$\{.*?\}/g, '%s')}"\n`);
  await expect([...new Set(texts)].sort().join('')).toMatchFileSnapshot('../../testdata/refusal-texts.txt');
});
