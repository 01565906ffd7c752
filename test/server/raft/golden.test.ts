/**
 * Golden tests: runs test/testdata/raft/*.txt on the real core and compares the output. QUORATE_REWRITE=1 rewrites the
 * expected output instead; review the diff.
 */
import { readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { type GoldenBlock, parseGoldenFile, renderGoldenFile } from './golden-file.ts';
import { ScriptRunner } from './script-runner.ts';

const FOLDER = new URL('../../testdata/raft/', import.meta.url);
const isRewriting = process.env['QUORATE_REWRITE'] === '1';
const names = readdirSync(FOLDER)
  .filter((name) => name.endsWith('.txt'))
  .sort();

function runBlock(runner: ScriptRunner, name: string, block: GoldenBlock): readonly string[] {
  try {
    return runner.run(block.commands);
  } catch (error) {
    throw new Error(`${name}:${block.line}`, { cause: error });
  }
}

describe('Raft golden files', () => {
  test('include at least 40 scenarios', () => {
    expect(names.length).toBeGreaterThanOrEqual(40);
  });

  test.each(names)('%s produces its recorded output', (name) => {
    const path = new URL(name, FOLDER);
    const text = readFileSync(path, 'utf8');
    const file = parseGoldenFile(text);
    const runner = new ScriptRunner();
    const outputs = file.blocks.map((block) => runBlock(runner, name, block));
    const rendered = renderGoldenFile(file, outputs);
    if (isRewriting) writeFileSync(path, rendered);
    else expect(rendered, name).toBe(text);
  });
});
