/**
 * Generates transaction scripts for etcdctl. `@` stands for a recent revision and `%` for a lease ID. `®` and `∀` stand
 * for a `del` that needs `--range` or `--all` in quoratectl.
 */
import * as fc from 'fast-check';

const { raw } = String;
const oneOf = (...texts: readonly string[]): fc.Arbitrary<string> => fc.constantFrom(...texts);
const joined = (separator: string, ...parts: readonly fc.Arbitrary<string>[]): fc.Arbitrary<string> =>
  fc.tuple(...parts).map((texts) => texts.join(separator));
const someOf = (...flags: readonly fc.Arbitrary<string>[]): fc.Arbitrary<string> =>
  joined(' ', ...flags.map((flag) => fc.oneof(fc.constant(''), flag)));
const valueFlag = (name: string, ...values: readonly string[]): fc.Arbitrary<string> =>
  joined('', oneOf(`--${name}=`, `--${name} `), oneOf(...values));
const booleanFlag = (name: string): fc.Arbitrary<string> =>
  joined('', oneOf(`--${name}`), oneOf('', '', '=true', '=false', '=0'));

const piece = oneOf(
  ...raw`a 1 é 😀 ' ) # \a \b \f \n \r \t \v \\ \" \x00 \xff \303 \101 \u00e9 \U0001f600`.split(' '),
  ' ',
  '\t',
);
const quoted = fc.array(piece, { maxLength: 6 }).map((pieces) => `"${pieces.join('')}"`);
const value = fc.oneof(
  quoted,
  oneOf('1', '{"port":80}', "O'Brien's", raw`a\n`, '`b`', 'a\u00a0b', 'x=y', '-', 'a\ufeff'),
);
const key = oneOf('a', 'ab', '"a b"', 'b', raw`"\x61"`, raw`"b\xff"`);

const condition = fc.oneof(
  ...[
    [oneOf('value', 'val'), oneOf('"1"', '"2"', '`1`', raw`"\062"`, '""')],
    [oneOf('version', 'ver'), oneOf('"0"', '"1"', '"02"')],
    [oneOf('mod', 'm', 'create', 'c'), oneOf('"0"', '"@"')],
  ].map(([target = oneOf(''), operand = oneOf('')]) =>
    joined(
      '',
      target,
      oneOf('("a") ', '(`ab`) ', raw`("b\377") `, '("none")  '),
      oneOf('= ', '!= ', '< ', '> '),
      operand,
    ),
  ),
);

const bounded = joined(' ', key, oneOf('b', 'c', raw`"\x00"`));
const everyKey = oneOf('"" --prefix', '--from-key ""');
const keyOrPrefix = fc.oneof(
  key,
  joined(' ', key, oneOf('""')),
  joined(' ', key, fc.oneof(booleanFlag('prefix'), booleanFlag('from-key'))),
  oneOf('--prefix a', '--prefix -- a'),
);
const range = fc.oneof({ weight: 3, arbitrary: keyOrPrefix }, bounded, everyKey);
const putFlags = someOf(booleanFlag('prev-kv'), fc.oneof(valueFlag('lease', '%', '0'), booleanFlag('ignore-lease')));
const deleteFlags = someOf(booleanFlag('prev-kv'));
const limit = valueFlag('limit', '0', '1', '2');
const sortBy = valueFlag('sort-by', 'KEY', 'create', 'MODIFY', 'value', 'VERSION');
const getFlags = someOf(
  fc.oneof(limit, sortBy, joined(' ', valueFlag('order', 'ASCEND', 'descend'), someOf(limit, sortBy))),
  valueFlag('rev', '0', '@'),
  valueFlag('consistency', 'l', 's'),
  booleanFlag('keys-only'),
  booleanFlag('print-value-only'),
);
const write = fc.oneof(
  { weight: 3, arbitrary: joined(' ', oneOf('put'), key, value, putFlags) },
  { weight: 1, arbitrary: joined(' ', oneOf('put'), key, oneOf('--ignore-value'), putFlags) },
  { weight: 2, arbitrary: joined(' ', oneOf('del'), deleteFlags, keyOrPrefix) },
  {
    weight: 1,
    arbitrary: fc.oneof(joined(' ', oneOf('®'), deleteFlags, bounded), joined(' ', oneOf('∀'), deleteFlags, everyKey)),
  },
);
const read = joined(' ', oneOf('get'), getFlags, range);
/** One write to existing keys, because a transaction may not write a key twice. */
const branch = joined('\n', write, joined(' ', oneOf('put !'), value), read, read);

export const validScript: fc.Arbitrary<string> = fc
  .tuple(fc.array(condition, { maxLength: 2 }), branch, branch, oneOf('\n', '\r\n', ' \n\t'))
  .map(([conditions, success, failure, newline]) =>
    [...conditions, '', success, '', failure, '', ''].join('\n').replaceAll('\n', newline),
  );

/** A valid script with one character inserted, replaced or removed. */
export const mistypedScript: fc.Arbitrary<string> = fc
  .tuple(validScript, fc.nat(), fc.nat(1), oneOf('', ' ', '"', '\\', '=', '-', '`', '\n', '0', 'x'))
  .map(([script, position, removed, inserted]) => {
    const characters = Array.from(script);
    return characters.toSpliced(position % characters.length, removed, inserted).join('');
  });
