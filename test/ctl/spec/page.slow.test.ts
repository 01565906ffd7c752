import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { commandHelp, overview } from '../../../ctl/arguments/help.ts';
import { exitCodes } from '../../../ctl/core/exit.ts';
import { runExitCodes } from '../../../ctl/supervisor/exit-code.ts';
import { commands, groups } from '../../../ctl/spec/commands.ts';
import { globalOptions, watchOption } from '../../../ctl/spec/global-options.ts';
import { withReference } from '../../../scripts/command-reference.ts';

describe('the quoratectl reference page', () => {
  let page = '';
  beforeAll(async () => {
    page = await readFile(resolve(import.meta.dirname, '../../../docs/reference/quoratectl.md'), 'utf8');
  });

  it('matches the command definitions (npm run docs:reference)', () => {
    expect(page).toBe(withReference(page));
  });

  it('explains every exit code', () => {
    const explained = [...page.matchAll(/^\| (\d+(?:, \d+)*) +\| \S/gm)].flatMap(([, codes = '']) => codes.split(', '));
    expect(new Set(explained.map(Number))).toEqual(
      new Set([...Object.values(exitCodes), ...Object.values(runExitCodes)]),
    );
  });
});

describe('the quoratectl command definitions', () => {
  const options = [...globalOptions, watchOption, ...commands.flatMap((command) => command.options ?? [])];

  it('have no duplicate names or aliases', () => {
    const names = commands.flatMap(({ name, aliases = [] }) => [name, ...aliases]);
    expect(names.filter((name, place) => names.indexOf(name) !== place)).toEqual([]);
  });

  it('agree on whether an option takes a value, so parsing does not depend on the command', () => {
    const takes = new Map<string, boolean>();
    for (const { name, value, aliases = [] } of options) {
      for (const known of [name, ...aliases]) {
        expect(takes.get(known) ?? value !== undefined, `--${known}`).toBe(value !== undefined);
        takes.set(known, value !== undefined);
      }
    }
  });

  it('generate the expected help text, at most 130 columns wide', async () => {
    const help = [overview(groups), ...commands.map(commandHelp)].join('\n\n----\n\n');
    expect(help.split('\n').filter((line) => line.length > 130)).toEqual([]);
    await expect(`${help}\n`).toMatchFileSnapshot(resolve(import.meta.dirname, '../../testdata/ctl/help.txt'));
  });
});
