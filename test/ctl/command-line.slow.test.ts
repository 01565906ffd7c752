/** Hints for unknown options. */
import { expect, it } from 'vitest';
import { checkCommandLine, readCommandLine } from '../../ctl/arguments/command-line.js';
import { commands } from '../../ctl/spec/commands.js';

it.each([
  ['--count', 'did you mean --count-only?'],
  ['--key-only', 'did you mean --keys-only?'],
  ['--foo', '`quoratectl help get` lists them'],
  ['-x', '`quoratectl help get` lists them'],
])('quoratectl get rejects the unknown option %s with the hint: %s', (option, hint) => {
  const line = readCommandLine(['get', 'a', option], commands);
  expect(() => checkCommandLine(line, commands)).toThrow(expect.objectContaining({ hint }));
});

it.each(['--key-prefix', '--folder'])('quoratectl check load takes its key prefix from %s', (option) => {
  expect(readCommandLine(['check', 'load', option, '/probe'], commands).values.get('key-prefix')).toBe('/probe');
});
