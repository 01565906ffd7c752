/** The command line parser: valid forms, refused options, and the hints of its errors. */
import { expect, it } from 'vitest';
import { type CommandLine, readCommandLine } from '../../../ctl/arguments/command-line.ts';
import { commands } from '../../../ctl/spec/commands.ts';
import { runCtl } from '../fake-host.ts';

const read = (line: string): CommandLine => readCommandLine(line.split(' '), commands);

it.each([
  ['--count', 'did you mean --count-only?'],
  ['--key-only', 'did you mean --keys-only?'],
  ['--foo', '`quoratectl help get` lists them'],
  ['-x', 'put -- before arguments that start with a dash'],
])('quoratectl get rejects the unknown option %s with the hint: %s', (option, hint) => {
  expect(() => read(`get a ${option}`)).toThrow(expect.objectContaining({ hint }));
});

it.each([
  ['check load --key-prefix /probe', [], { 'key-prefix': '/probe' }],
  ['check load --folder /probe', [], { 'key-prefix': '/probe' }],
  ['-w json get --prefix=false a', ['a'], { output: 'json', prefix: false }],
  ['get a --prefix=1 -ojson', ['a'], { output: 'json', prefix: true }],
  ['add k --min -5 --max=-1', ['k'], { min: '-5', max: '-1' }],
  ['add -- --min -5', ['--min', '-5'], {}],
  ['put -- -h --prefix=false', ['-h', '--prefix=false'], {}],
  ['put k -', ['k', '-'], {}],
  ['locks force a --reason=-x', ['a'], { reason: '-x' }],
])('quoratectl parses `%s`', (line, args, values) => {
  const parsed = read(line);
  expect([parsed.args, Object.fromEntries(parsed.values)]).toEqual([args, values]);
});

it.each([
  ['locks run a -- ls -lh --prefix=false', ['ls', '-lh', '--prefix=false']],
  ['-o json snapshot restore - --data-dir d -h', ['-', '--data-dir', 'd', '-h']],
])('quoratectl passes the last words of `%s` to the other program unchanged', (line, rest) => {
  expect(read(line).rest).toEqual(rest);
});

it.each([
  ['put k -Dhttp.port=80', 'there is no option -D'],
  ['put k -host', 'there is no option -host'],
  ['put k -hi', 'there is no option -hi'],
  ['put k -5', 'there is no option -5'],
  ['put k --constructor', 'there is no option --constructor'],
  ['put k --prefix', 'put does not take --prefix'],
  ['put k --help=me', '--help takes no value'],
  ['put k -h', 'put was not run'],
  ['put k --help', 'put was not run'],
  ['del -host', 'there is no option -host'],
  ['-Dhttp.port=80', 'there is no option -D'],
  ['get k -o', '--output needs a value'],
  ['del k --namespace -h', '--namespace needs a value'],
  ['del k --namespace --prefix=true', '--namespace needs a value'],
])('quoratectl exits with 2 for `%s`', async (line, reason) => {
  // If the parser wrongly accepts a line, the command must fail quickly, and must not write to the default endpoint.
  const environment = {
    QUORATE_ENDPOINTS: 'unix:///nonexistent/quorate.sock',
    QUORATE_TIMEOUT: '100ms',
    XDG_CONFIG_HOME: '/nonexistent',
  };
  expect(await runCtl(line.split(' '), { environment })).toMatchObject({
    code: 2,
    errors: expect.stringContaining(reason),
  });
});

it.each(['put -h', '--help put', 'help put'])('quoratectl %s prints the help and exits with 0', async (line) => {
  expect(await runCtl(line.split(' '))).toMatchObject({ code: 0, output: expect.stringContaining('quoratectl put') });
});

it('quoratectl prints a parse error in the output format that a later option selects', async () => {
  const { errors } = await runCtl(['get', '--foo', '-o', 'json']);
  expect(JSON.parse(errors)).toMatchObject({ error: { message: 'there is no option --foo', exitCode: 2 } });
});

it('quoratectl does not print a private key that it takes for an option', async () => {
  const { code, errors } = await runCtl(['put', 'k', '-----BEGIN PRIVATE KEY-----\nhunter2']);
  expect([code, errors]).toEqual([2, expect.not.stringContaining('hunter2')]);
});
