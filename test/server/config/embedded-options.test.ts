/** Runtime validation of the arguments that JavaScript callers pass to createConfig and startServer. */
import { expect, it } from 'vitest';
import { ConfigError, createConfig, startServer, TestClock } from '../../../server/index.ts';

type Anything = Parameters<typeof startServer>[0];

async function problemsOf(...args: readonly unknown[]): Promise<readonly string[]> {
  const error: unknown = await startServer(...(args as [Anything])).then(
    (server) => server.stop(),
    (refusal: unknown) => refusal,
  );
  expect(error).toBeInstanceOf(ConfigError);
  return error instanceof ConfigError ? error.problems : [];
}

it.each([
  [{ dataDir: './mine' }, './mine'],
  [{ 'data-dir': '/srv/mine' }, '/srv/mine'],
  [{}, './data'],
  ['./mine', './data'],
  [undefined, './data'],
  [null, './data'],
])(
  'startServer rejects an argument that is not from createConfig (%j), and the error shows the correct call',
  async (given, directory) => {
    expect(await problemsOf(given)).toEqual([
      `startServer takes what createConfig returns: startServer(createConfig({ 'data-dir': '${directory}' })). ` +
        "For an in-memory member without listeners, pass only { dataDir: ':memory:' }",
    ]);
  },
);

it('startServer validates a configuration that was modified after createConfig', async () => {
  const config = createConfig({ 'data-dir': ':memory:' });
  expect(await problemsOf({ ...config, heartbeatMs: '100', logLevel: undefined })).toEqual([
    "heartbeatMs: '100': must be of type number",
    'logLevel: undefined: must be of type string',
  ]);
});

it('startServer rejects an incomplete logger or clock, and a custom clock for an on-disk member', async () => {
  const memory = { dataDir: ':memory:' };
  expect(await problemsOf(memory, { logger: { info: () => undefined } })).toEqual([
    'logger: has no method debug, warn, error',
  ]);
  expect(await problemsOf(memory, { clock: { now: () => 0 } })).toEqual([
    'clock: has no method wallTime, setTimer, defer',
  ]);
  expect(await problemsOf(createConfig(), { clock: new TestClock() })).toEqual([
    "clock: only an in-memory member accepts a clock: set dataDir to ':memory:'",
  ]);
  expect(await problemsOf(memory, 'console')).toEqual([
    "the second argument of startServer must be an object, not 'console'",
  ]);
});

it.each<[options: unknown, problem: string]>([
  [{ dataDir: './mine' }, 'dataDir is unknown (did you mean "data-dir"?)'],
  [{ 'dat-dir': './mine' }, 'dat-dir is unknown (did you mean "data-dir"?)'],
  [{ 'max-txn-ops': 5n }, 'max-txn-ops: 5n: must be an integer from 1 to 65536'],
  [{ 'max-txn-ops': Number.NaN }, 'max-txn-ops: NaN: must be an integer from 1 to 65536'],
  [{ 'data-dir': null }, 'data-dir: null: must be a path'],
  [
    { 'initial-cluster': { m1: 'http://a:1' } },
    "initial-cluster: { m1: 'http://a:1' }: must be a list of URLs separated by commas",
  ],
  [{ 'enable-reflection': 1 }, 'enable-reflection: 1: must be true or false'],
  ['./mine', 'createConfig takes an object of options, not "./mine"'],
])('createConfig rejects the invalid options %o with a ConfigError that names the problem', (options, problem) => {
  expect(() => createConfig(options as object)).toThrow(new ConfigError([problem]));
});

it('createConfig and startServer reject unknown options, unless their value is undefined', async () => {
  expect(() => createConfig({ clientCertAuth: true, other: undefined } as object)).toThrow(
    new ConfigError(['clientCertAuth is unknown (did you mean "client-cert-auth"?)']),
  );
  const config = createConfig({ 'data-dir': ':memory:' });
  const password = { 'initial-root-password-file': 'password' };
  const problem = expect.stringMatching(/^initial-root-password-file is unknown/);
  expect(await problemsOf({ ...config, ...password })).toEqual([problem]);
  expect(await problemsOf({ dataDir: ':memory:', ...password })).toEqual([problem]);
  expect(await problemsOf(config, password)).toEqual([problem]);
});

it.each([
  [{ dataDir: ':memory:', 'data-dir': './mine' }, {}],
  [{ dataDir: ':memory:' }, { dataDir: './mine' }],
  [{ ...createConfig({ 'data-dir': ':memory:' }), dataDirectory: './mine' }, {}],
])(
  'startServer rejects a misnamed or misplaced data directory option instead of ignoring it (case %#)',
  async (options, dependencies) => {
    expect(await problemsOf(options, dependencies)).toEqual([expect.stringMatching(/^data.+ is unknown/)]);
  },
);
