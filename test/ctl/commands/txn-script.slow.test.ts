/** The syntax of transaction scripts where etcdctl cannot be the reference: extensions, encodings and error messages. */
import { cmp, del, get, leaseId } from '../../../client/index.ts';
import { expect, it } from 'vitest';
import { parseTxn, type TxnScript } from '../../../ctl/commands/txn-script.ts';

const parse = (script: string): TxnScript => parseTxn(Buffer.from(script));
const bytes = (text: string): Buffer => Buffer.from(text);

it.each([
  ['put k v', 'k', 'v'],
  ['put "a b"/c v', 'a b/c', 'v'],
  [`put k 'it'"'"'s here'`, 'k', "it's here"],
  ['put k -5', 'k', '-5'],
  ['put k --', 'k', '--'],
  ['put -- -k --prefix', '-k', '--prefix'],
  ['put k "-----BEGIN X"', 'k', '-----BEGIN X'],
  [String.raw`put 'a b' 'c\n "d"'`, 'a b', String.raw`c\n "d"`],
  [String.raw`put k "\/\ud83d\ude00"`, 'k', '/😀'],
])('quoratectl txn parses the key and value of `%s`, even without a final newline', (line, key, value) => {
  expect(parse(`\n${line}`).success).toMatchObject([{ wire: { key: bytes(key), value: bytes(value) } }]);
});

it('quoratectl txn accepts keys that begin with a dash, and a quoted flag value', () => {
  expect(parse('\nget -k\ndel -1 -5 --range\nput k v --lease="a"\n').success).toMatchObject([
    get(bytes('-k')),
    del({ start: bytes('-1'), end: bytes('-5') }),
    { wire: { options: { lease: leaseId('000000000000000a') } } },
  ]);
});

it.each([
  ['value(k)=v', 'v'],
  ['value ( k ) = two words', 'two words'],
  ['value("k") = {"a": 1}', '{"a": 1}'],
  ['value("k") = <none>', '<none>'],
  ["value('k') = 'it's here'", "it's here"],
])('quoratectl txn parses the condition %s', (line, value) => {
  expect(parse(`${line}\n\nget k\n`).conditions).toEqual([cmp(bytes('k')).value.equals(bytes(value))]);
});

it.each(['yes', 'Y', 'on'])('quoratectl txn rejects --prefix=%s, as etcdctl does', (value) => {
  expect(() => parse(`\nget k --prefix=${value}`)).toThrow('--prefix must be true or false');
});

it('quoratectl txn parses --count-only, which etcdctl 3.4 lacks', () => {
  expect(parse('\nget k --prefix --count-only\n').success).toMatchObject([
    get({ prefix: bytes('k') }, { countOnly: true }),
  ]);
});

it('quoratectl txn parses lease conditions, where 0 means no lease', () => {
  const { lease } = cmp(bytes('k'));
  expect(parse('lease("k") = "0"\nlease("k") != "1f"\n\n\n\n').conditions).toEqual([
    lease.equals(undefined),
    lease.notEquals(leaseId('000000000000001f')),
  ]);
});

it.each(['\ufeff', ''])('quoratectl txn reads UTF-8 and UTF-16 with CRLF and the byte order mark %j', (mark) => {
  const script = 'value("é") = "1"\n\nput é 😀\n\nget é\n';
  const saved = mark + script.replaceAll('\n', '\r\n');
  for (const input of [bytes(saved), Buffer.from(saved, 'utf16le'), Buffer.from(saved, 'utf16le').swap16()]) {
    expect(parseTxn(input)).toEqual(parse(script));
  }
});

it('quoratectl txn refuses invalid UTF-8 and names the line', () => {
  expect(() => parseTxn(Buffer.from('\nput k \xe9\n', 'latin1'))).toThrow(/^line 2, .*neither UTF-8 nor UTF-16/);
});

it.each([
  ['value("k") == "1"', 'not =='],
  ['value("k") >= "1"', 'not >='],
  ['value("k") > = "1"', 'expected a condition'],
  ['value("k") = "1" or "2"', 'expected a condition'],
  ['value("k") =', 'expected a condition'],
  ['size("k") = "1"', 'compares value'],
  ['mod("k") = "x"', 'whole number'],
  ['\nput k "v', 'quoted string'],
  ['\nput "k"v', 'needs a key and a value'],
  ['\nput k "v"--prev-kv', 'quoted string'],
  ['\nput k "{"a":1}"', 'quoted string'],
  ["\nput k 'it's'", 'quoted string'],
  ['\nput k two words', 'too many'],
  ['\nput k', 'needs a key and a value'],
  ['\nput k v --ignore-value', 'or a key and --ignore-value'],
  ['\nput k v --lease', 'needs a value'],
  ['\nput k v --lease 1 --ignore-lease', 'mutually exclusive'],
  ['\nput k v --prefix', 'does not take --prefix'],
  ...['q', 'x1', '400', 'ud800', 'U00110000'].map((sequence) => [`\nput k "\\${sequence}"`, 'not a valid escape']),
  ['\ndel -p k', 'looks like a flag'],
  ['\ndel k --prefix=no', 'true or false'],
  ['\ndel k --prefix --from-key', 'mutually exclusive'],
  ['\ndel k false --prefix', 'no range end'],
  ['\ndel "" k', 'empty'],
  ['\nget k --prefix --sort-by value --limit 1', 'needs --order'],
  ['\nget k --rev 010', 'leading zero'],
  ['\n\n\nput k v', 'three parts'],
])('quoratectl txn rejects the malformed script %j and reports the line number', (script, reason) => {
  const lines = script.split('\n');
  expect(() => parse(script)).toThrow(`line ${lines.length}, ${JSON.stringify(lines.at(-1))}: `);
  expect(() => parse(script)).toThrow(reason);
});

it.each(['', 'value("k") = "1"\n', 'value("k") = "1"\n\n\n'])(
  'quoratectl txn rejects the script %j, which contains no operation',
  (script) => {
    expect(() => parse(script)).toThrow('does nothing');
  },
);
