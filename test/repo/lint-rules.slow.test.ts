/**
 * Tests that every import, lint and compiler rule is in effect. Each case puts one violation into a scratch copy of the
 * layout and expects the tool to report it. The rules themselves are in the tools' configuration files.
 */
import { execFile } from 'node:child_process';
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';

const root = resolve(import.meta.dirname, '../..');
const tool = (name: string): string => join(root, 'node_modules/.bin', name);

interface Violation {
  /** The file that contains the violation. Each violation has its own file. */
  readonly file: string;
  readonly text: string;
  readonly rule: string;
}

/** Valid files that the violating files import. None of them may be reported. */
const validFiles: Readonly<Record<string, string>> = {
  'package.json': JSON.stringify({
    name: 'scratch',
    type: 'module',
    dependencies: { '@harperfast/rocksdb-js': '*', zod: '*', '@grpc/grpc-js': '*' },
    devDependencies: { vitest: '*' },
  }),
  'tsconfig.json': '{ "extends": "./settings.json", "compilerOptions": { "types": [] }, "include": ["."] }',
  'modules.d.ts': ['node:fs', 'node:http2', 'node:worker_threads', '@harperfast/rocksdb-js', 'zod', '@grpc/grpc-js']
    .map((name) => `declare module '${name}';`)
    .join('\n'),
  'node_modules/@harperfast/rocksdb-js/package.json': '{ "main": "index.js" }',
  'node_modules/@harperfast/rocksdb-js/index.js': 'module.exports = {};',
  'node_modules/zod/package.json': '{ "main": "index.js" }',
  'node_modules/zod/index.js': 'module.exports = {};',
  'node_modules/@grpc/grpc-js/package.json': '{ "main": "index.js" }',
  'node_modules/@grpc/grpc-js/index.js': 'module.exports = {};',
  'node_modules/vitest/package.json': '{ "main": "index.js" }',
  'node_modules/vitest/index.js': 'module.exports = {};',
  'proto/gen/x.ts': 'export const x = 1;',
  'common/x.ts': 'export const x = 1;',
  'common/platform/x.ts': "import 'node:fs';\nimport { x } from '../x.ts';\nexport const platform = x;",
  'server/lib/x.ts': 'export const x = 1;',
  'server/raft/x.ts': "import { x } from '../lib/x.ts';\nexport const raft = x;\nexport type Raft = number;",
  'server/state/x.ts': "import { x } from '../lib/x.ts';\nexport const state = x;\nexport type State = number;",
  'server/watch/x.ts': "import type { State } from '../state/x.ts';\nexport const watch = (): State => 1;",
  'server/storage/x.ts': "import 'node:fs';\nimport type { Raft } from '../raft/x.ts';\nexport type S = Raft;",
  'server/storage/port.ts': "import type * as Threads from 'node:worker_threads';\nexport type Port = typeof Threads;",
  'server/storage/engine/rocksdb/database.ts': "import '@harperfast/rocksdb-js';\nexport const database = 1;",
  'server/storage/engine/rocksdb/worker.ts': "import 'node:worker_threads';\nexport const worker = 1;",
  'server/node/x.ts':
    "import { raft } from '../raft/x.ts';\nimport '../watch/x.ts';\nimport '../storage/x.ts';\nexport const node = raft;",
  'server/member/x.ts': "import { node } from '../node/x.ts';\nexport const member = node;",
  'server/rpc/kv/x.ts': 'export const kv = 1;',
  'server/rpc/x.ts':
    "import 'node:http2';\nimport 'zod';\nimport { member } from '../member/x.ts';\nexport const rpc = member;",
  'server/server.ts': "import './rpc/x.ts';\nimport './storage/x.ts';\nexport const server = 1;",
  'server/main.ts': "import './server.ts';",
  'client/lib/x.ts': 'export const x = 1;',
  'client/core/x.ts': "import { x } from '../lib/x.ts';\nexport const core = x;",
  'client/wire/x.ts':
    "import { core } from '../core/x.ts';\nimport { x } from '../../proto/gen/x.ts';\nexport const w = [x, core];",
  'client/transport/transport.ts': "import { x } from '../lib/x.ts';\nexport const port = x;",
  'client/transport/x.ts':
    "import 'node:fs';\nimport '@grpc/grpc-js';\nimport { x } from '../lib/x.ts';\nexport const t = x;",
  'client/calls/x.ts':
    "import '../wire/x.ts';\nimport { port } from '../transport/transport.ts';\nexport const calls = port;",
  'server/membership/x.ts': 'export const kubernetes = 1;',
  'server/metrics/x.ts': "import { member } from '../member/x.ts';\nexport const metrics = member;",
  'client/integrations/fence/x.ts': "import { core } from '../../core/x.ts';\nexport const fence = core;",
  'client/integrations/otel/x.ts': 'export const otel = 1;',
  'testing/x.ts': 'export const testing = 1;',
  'console/api/x.ts': 'export const api = 1;',
  'client/integrations/nestjs/x.ts': 'export const nestjs = 1;',
  'client/integrations/fastify/x.ts': 'export const fastify = 1;',
  'client/api/x.ts': "import { calls } from '../calls/x.ts';\nexport const api = calls;",
  'client/recipes/runtime/x.ts': "import { api } from '../../api/x.ts';\nexport const runtime = api;",
  'client/recipes/locks/x.ts': "import { runtime } from '../runtime/x.ts';\nexport const locks = runtime;",
  'ctl/spec/x.ts': 'export const table = 1;',
  'test/x.ts': 'export const x = 1;',
};

const imports = (file: string, target: string, rule: string): Violation => ({
  file,
  text: `import '${target}';\nexport const own = 1;`,
  rule,
});

const importViolations: readonly Violation[] = [
  imports('common/to-builtin.ts', 'node:fs', 'common-is-pure'),
  imports('common/recipes/to-builtin.ts', 'node:fs', 'common-is-pure'),
  imports('common/to-platform.ts', './platform/x.ts', 'common-is-pure'),
  imports('common/to-client.ts', '../client/lib/x.ts', 'common-is-pure'),
  imports('common/platform/to-server.ts', '../../server/lib/x.ts', 'common-platform-imports'),
  imports('common/platform/to-package.ts', 'zod', 'common-platform-imports'),
  imports('server/raft/to-platform.ts', '../../common/platform/x.ts', 'raft-and-state-are-pure'),
  imports('client/core/to-platform.ts', '../../common/platform/x.ts', 'client-core-is-pure'),
  imports('client/recipes/runtime/to-recipe.ts', '../locks/x.ts', 'recipe-runtime-imports-no-recipe'),
  imports('client/api/to-recipe.ts', '../recipes/locks/x.ts', 'client-api-imports-no-recipe'),
  imports('client/admin/to-runtime.ts', '../recipes/runtime/x.ts', 'client-api-imports-no-recipe'),
  imports('client/recipes/locks/to-fence.ts', '../../integrations/fence/x.ts', 'integrations-importers'),
  imports('client/to-fence.ts', './integrations/fence/x.ts', 'integrations-importers'),
  imports('server/lib/to-raft.ts', '../raft/x.ts', 'lib-imports-nothing'),
  imports('server/lib/to-builtin.ts', 'node:fs', 'lib-imports-nothing'),
  imports('server/raft/to-state.ts', '../state/x.ts', 'raft-and-state-are-pure'),
  imports('server/raft/to-builtin.ts', 'node:crypto', 'raft-and-state-are-pure'),
  imports('server/state/to-package.ts', 'zod', 'raft-and-state-are-pure'),
  imports('server/state/mvcc/to-watch.ts', '../../watch/x.ts', 'raft-and-state-are-pure'),
  {
    file: 'server/raft/type-of-storage.ts',
    text: "import type { S } from '../storage/x.ts';\nexport type T = S;",
    rule: 'raft-and-state-are-pure',
  },
  {
    file: 'server/raft/dynamic.ts',
    text: "export const late = (): unknown => import('node:fs');",
    rule: 'raft-and-state-are-pure',
  },
  imports('server/watch/to-raft.ts', '../raft/x.ts', 'watch-is-pure'),
  imports('server/watch/to-builtin.ts', 'node:events', 'watch-is-pure'),
  imports('server/storage/to-node.ts', '../node/x.ts', 'storage-imports'),
  imports('server/storage/to-rpc.ts', '../rpc/x.ts', 'storage-imports'),
  imports('server/storage/to-package.ts', 'zod', 'storage-imports'),
  imports('server/storage/to-socket.ts', 'node:net', 'storage-has-no-sockets'),
  imports('server/node/to-rpc.ts', '../rpc/x.ts', 'node-imports'),
  imports('server/node/to-builtin.ts', 'node:fs/promises', 'node-imports'),
  imports('server/node/to-package.ts', 'zod', 'node-imports'),
  imports('server/member/to-rpc.ts', '../rpc/x.ts', 'member-imports'),
  imports('server/member/to-engine.ts', '../storage/x.ts', 'member-imports'),
  imports('server/stats/to-node.ts', '../node/x.ts', 'stats-imports'),
  imports('server/metrics/to-rpc.ts', '../rpc/x.ts', 'metrics-imports'),
  imports('server/member/to-metrics.ts', '../metrics/x.ts', 'metrics-importers'),
  imports('server/rpc/to-storage.ts', '../storage/x.ts', 'services-import-no-internals'),
  imports('server/rpc/to-raft.ts', '../raft/x.ts', 'services-import-no-internals'),
  imports('server/rpc/to-node.ts', '../node/x.ts', 'services-import-no-internals'),
  imports('server/rpc/peer/to-storage.ts', '../../storage/x.ts', 'peer-imports'),
  imports('server/rpc/call/to-subject.ts', '../kv/x.ts', 'transports-import-no-service'),
  imports('server/http/to-watch.ts', '../watch/x.ts', 'services-import-no-internals'),
  imports('server/http/to-rpc.ts', '../rpc/x.ts', 'http-imports'),
  imports('server/http/to-package.ts', 'zod', 'http-imports'),
  imports('server/tls/to-member.ts', '../member/x.ts', 'tls-imports'),
  imports('server/member/to-kubernetes.ts', '../membership/x.ts', 'membership-importers'),
  imports('server/member/to-metrics.ts', '../metrics/x.ts', 'metrics-importers'),
  imports('server/metrics/to-rpc.ts', '../rpc/x.ts', 'metrics-imports'),
  imports('server/stats/to-member.ts', '../member/x.ts', 'stats-imports'),
  imports('server/storage/engine/to-thread.ts', 'node:worker_threads', 'storage-threads'),
  imports('server/rpc/to-engine.ts', '@harperfast/rocksdb-js', 'rocksdb-behind-database'),
  imports('server/storage/engine/rocksdb/to-binding.ts', '@harperfast/rocksdb-js', 'rocksdb-behind-database'),
  imports('server/lib/up.ts', '../server.ts', 'server-imports-inward'),
  imports('server/config.ts', './server.ts', 'entry-point-importers'),
  imports('server/tool.ts', './main.ts', 'entry-point-importers'),
  imports('server/dev-package.ts', 'vitest', 'declared-packages'),
  imports('client/server-package.ts', 'zod', 'client-packages'),
  imports('server/lost.ts', './nowhere.ts', 'resolvable'),
  imports('client/to-server.ts', '../server/lib/x.ts', 'client-imports-no-server'),
  imports('client/lib/to-builtin.ts', 'node:fs', 'client-lib-imports-nothing'),
  imports('client/core/to-wire.ts', '../wire/x.ts', 'client-core-is-pure'),
  imports('client/core/to-proto.ts', '../../proto/gen/x.ts', 'client-core-is-pure'),
  imports('client/wire/to-builtin.ts', 'node:fs', 'client-wire-imports'),
  imports('client/wire/to-calls.ts', '../calls/x.ts', 'client-wire-imports'),
  imports('client/calls/to-grpc-transport.ts', '../transport/x.ts', 'client-calls-imports'),
  imports('client/calls/to-builtin.ts', 'node:net', 'client-calls-imports'),
  imports('client/transport/to-core.ts', '../core/x.ts', 'client-transport-imports'),
  imports('client/api/to-grpc.ts', '@grpc/grpc-js', 'grpc-behind-client-transport'),
  imports('client/integrations/fence/to-driver.ts', 'zod', 'client-fence-imports'),
  imports('client/integrations/fence/to-grants.ts', '../../api/x.ts', 'client-fence-imports'),
  imports('client/integrations/otel/to-api.ts', '../../api/x.ts', 'client-otel-imports'),
  imports('client/api/to-otel.ts', '../integrations/otel/x.ts', 'opentelemetry-is-optional'),
  imports('client/api/to-nestjs.ts', '../integrations/nestjs/x.ts', 'nestjs-is-optional'),
  imports('client/api/to-fastify.ts', '../integrations/fastify/x.ts', 'fastify-is-optional'),
  imports('client/transport/to-root.ts', '../connect.ts', 'client-imports-inward'),
  imports('ctl/to-server.ts', '../server/lib/x.ts', 'ctl-uses-public-client'),
  imports('ctl/core/to-builtin.ts', 'node:fs', 'ctl-core-is-pure'),
  imports('ctl/commands/to-table.ts', '../spec/x.ts', 'ctl-imports-inward'),
  imports('client/connect.ts', '../server/server.ts', 'entry-point-importers'),
  imports('proto/gen/to-server.ts', '../../server/lib/x.ts', 'proto-has-no-logic'),
  imports('client/to-testing.ts', '../testing/x.ts', 'testing-importers'),
  imports('server/to-console.ts', '../console/api/x.ts', 'console-importers'),
  imports('console/api/to-server.ts', '../../server/lib/x.ts', 'console-api-imports'),
  imports('console/api/to-ctl.ts', '../../ctl/spec/x.ts', 'console-uses-inspect-index'),
  imports('server/to-test.ts', '../test/x.ts', 'product-without-tests'),
  {
    file: 'server/lib/cycle-a.ts',
    text: "import type { B } from './cycle-b.ts';\nexport type A = B | 1;",
    rule: 'no-cycle',
  },
  {
    // The other half of the cycle. A cycle is reported only once, so this file also violates another rule.
    file: 'server/lib/cycle-b.ts',
    text: "import 'node:os';\nimport type { A } from './cycle-a.ts';\nexport type B = A | 2;",
    rule: 'lib-imports-nothing',
  },
];

const lines = (count: number, line: string): string => `${line}\n`.repeat(count);

const lintViolations: readonly Violation[] = [
  { file: 'client/core/clock.ts', text: 'export const now = (): number => Date.now();', rule: 'no-restricted-globals' },
  { file: 'server/raft/clock.ts', text: 'export const now = (): number => Date.now();', rule: 'no-restricted-globals' },
  { file: 'server/state/timer.ts', text: 'setTimeout(() => undefined, 1);', rule: 'no-restricted-globals' },
  { file: 'server/state/log.ts', text: "console.info('x');", rule: 'no-restricted-globals' },
  { file: 'server/watch/process.ts', text: 'export const env: unknown = process.env;', rule: 'no-restricted-globals' },
  { file: 'server/raft/bytes.ts', text: 'export const b: unknown = Buffer.alloc(1);', rule: 'no-restricted-globals' },
  { file: 'server/raft/around.ts', text: 'export const g: unknown = globalThis;', rule: 'no-restricted-globals' },
  {
    file: 'server/raft/promise.ts',
    text: 'export const p: unknown = Promise.resolve();',
    rule: 'no-restricted-globals',
  },
  { file: 'server/raft/dice.ts', text: 'export const d = Math.random();', rule: 'no-restricted-properties' },
  {
    file: 'server/state/dice.ts',
    text: 'const { random } = Math;\nexport { random };',
    rule: 'no-restricted-properties',
  },
  { file: 'server/raft/async.ts', text: 'export const a = async (): Promise<number> => 1;', rule: 'no-async-await' },
  { file: 'server/watch/method.ts', text: 'export class A {\n  async b() {}\n}', rule: 'no-async-await' },
  {
    file: 'server/state/then.ts',
    text: 'export const t = (p: Promise<number>): unknown => p.then(String);',
    rule: 'no-restricted-types',
  },
  { file: 'server/state/top.ts', text: 'export const x = await import("./x.ts");', rule: 'no-top-level-await' },
  {
    file: 'server/storage/value-of-raft.ts',
    text: "import { raft } from '../raft/x.ts';\nexport const r = raft;",
    rule: 'no-restricted-imports',
  },
  {
    file: 'server/storage/deep/value-of-state.ts',
    text: "import { state } from '../../state/x.ts';\nexport const s = state;",
    rule: 'no-restricted-imports',
  },
  {
    file: 'server/watch/value-of-state.ts',
    text: "import { state } from '../state/x.ts';\nexport const s = state;",
    rule: 'no-restricted-imports',
  },
  {
    file: 'server/rpc/value-of-state.ts',
    text: "import { state } from '../state/x.ts';\nexport const s = state;",
    rule: 'no-restricted-imports',
  },
  {
    file: 'console/page/to-api.ts',
    text: "import { api } from '../api/x.ts';\nexport const a = api;",
    rule: 'no-restricted-imports',
  },
  { file: 'server/node/floating.ts', text: 'const f = async () => 1;\nf();', rule: 'no-floating-promises' },
  {
    file: 'server/node/misused.ts',
    text: 'const f = async () => true;\nexport const g = (): number => (f() ? 1 : 2);',
    rule: 'no-misused-promises',
  },
  {
    file: 'server/node/switch.ts',
    text: "export function f(x: 'a' | 'b'): void {\n  switch (x) {\n    case 'a':\n  }\n}",
    rule: 'switch-exhaustiveness-check',
  },
  {
    file: 'server/node/type-import.ts',
    text: "import { State } from '../state/x.ts';\nexport const s: State = 1;",
    rule: 'consistent-type-imports',
  },
  { file: 'server/node/any.ts', text: 'export const a: any = 1;', rule: 'no-explicit-any' },
  {
    file: 'server/node/non-null.ts',
    text: 'export const f = (x: string | undefined): string => x!;',
    rule: 'no-non-null-assertion',
  },
  { file: 'server/node/equal.ts', text: 'export const e = (x: unknown): boolean => x == 1;', rule: 'eqeqeq' },
  { file: 'server/node/default.ts', text: 'export default 1;', rule: 'no-default-export' },
  { file: 'server/node/throw.ts', text: "export const t = (): never => {\n  throw 'x';\n};", rule: 'only-throw-error' },
  { file: 'server/node/long-file.ts', text: lines(501, 'export {};'), rule: 'max-lines' },
  {
    file: 'server/node/long-function.ts',
    text: `export function f(): void {\n${lines(70, '  f();')}}`,
    rule: 'max-lines-per-function',
  },
  {
    file: 'test/focused.test.ts',
    text: "import { it } from 'vitest';\nit.only('x', () => {});",
    rule: 'no-focused-tests',
  },
  {
    file: 'test/disabled.test.ts',
    text: "import { it } from 'vitest';\nit.skip('x', () => {});",
    rule: 'no-disabled-tests',
  },
];

const typeViolations: readonly Violation[] = [
  { file: 'server/node/unchecked-index.ts', text: 'export const f = (x: string[]): string => x[0];', rule: 'TS2322' },
  {
    file: 'server/node/exact-optional.ts',
    text: 'export const x: { a?: number } = { a: undefined };',
    rule: 'TS2375',
  },
  {
    file: 'server/node/override.ts',
    text: 'class A {\n  a(): void {}\n}\nexport class B extends A {\n  a(): void {}\n}',
    rule: 'TS4114',
  },
  {
    file: 'server/node/parameter-property.ts',
    text: 'export class A {\n  constructor(readonly a: number) {}\n}',
    rule: 'TS1294',
  },
  { file: 'server/node/implicit-any.ts', text: 'export const f = (x) => x;', rule: 'TS7006' },
  { file: 'server/node/unused.ts', text: 'const x = 1;\nexport {};', rule: 'TS6133' },
];

interface Report {
  readonly file: string;
  readonly rule: string;
}

/** Creates a scratch directory with the project's tool configuration, the valid files and the violations. */
async function layOut(violations: readonly Violation[]): Promise<string> {
  const scratch = await mkdtemp(join(tmpdir(), 'quorate-house-'));
  for (const config of ['.oxlintrc.json', '.dependency-cruiser.json', 'biome.json'])
    await cp(join(root, config), join(scratch, config));
  await cp(join(root, 'tsconfig.json'), join(scratch, 'settings.json'));
  const files = [...Object.entries(validFiles), ...violations.map(({ file, text }) => [file, text] as const)];
  for (const [file, text] of files) {
    await mkdir(dirname(join(scratch, file)), { recursive: true });
    await writeFile(join(scratch, file), `${text}\n`);
  }
  return scratch;
}

/** Runs a tool and returns its stdout. The exit code is ignored, because most tools fail when they find a violation. */
function outputOf(name: string, args: readonly string[], cwd: string): Promise<string> {
  const env = { ...process.env, OXLINT_TSGOLINT_PATH: tool('tsgolint') };
  return new Promise((done) => {
    execFile(tool(name), args, { cwd, env, maxBuffer: 16 * 1024 * 1024 }, (_error, stdout) => done(stdout));
  });
}

/** Returns one report per match of `pattern`, which must have the named groups `file` and `rule`. */
function reportsIn(output: string, pattern: RegExp): readonly Report[] {
  return [...output.matchAll(pattern)].map(({ groups }) => ({ file: groups?.file ?? '', rule: groups?.rule ?? '' }));
}

const cruise = async (cwd: string): Promise<readonly Report[]> =>
  reportsIn(
    await outputOf('depcruise', ['-c', '.dependency-cruiser.json', '.'], cwd),
    /error (?<rule>[\w-]+): (?<file>\S+)/g,
  );

const lint = async (cwd: string): Promise<readonly Report[]> =>
  reportsIn(
    await outputOf('oxlint', ['--type-aware', '--format=unix'], cwd),
    /^(?<file>[^:\n]+):.*\[Error\/\w+\((?<rule>[\w-]+)\)\]$/gm,
  );

const compile = async (cwd: string): Promise<readonly Report[]> =>
  reportsIn(
    await outputOf('tsc', ['-p', '.', '--pretty', 'false'], cwd),
    /^(?<file>[^(\n]+)\(.*error (?<rule>TS\d+):/gm,
  );

describe.each([
  { name: 'layers', violations: importViolations, run: cruise },
  { name: 'lint', violations: lintViolations, run: lint },
  { name: 'types', violations: typeViolations, run: compile },
])("the repository's static analysis ($name)", ({ violations, run }) => {
  let scratch = '';
  let reports: readonly Report[] = [];

  beforeAll(async () => {
    scratch = await layOut(violations);
    reports = await run(scratch);
  });
  afterAll(() => rm(scratch, { recursive: true }));

  it.each(violations)('reports a violation of $rule in $file', ({ file, rule }) => {
    expect(reports).toContainEqual({ file, rule });
  });

  it('reports no violation in the valid sample files', () => {
    expect(reports.filter(({ file }) => file in validFiles)).toEqual([]);
  });
});

describe('the repository settings', () => {
  it('have no dependency-cruiser import rule that lacks a test with a violating file', async () => {
    const { forbidden }: { forbidden: readonly { name: string }[] } = JSON.parse(
      await readFile(join(root, '.dependency-cruiser.json'), 'utf8'),
    );
    expect(forbidden.map(({ name }) => name).toSorted()).toEqual(
      [...new Set(importViolations.map(({ rule }) => rule))].toSorted(),
    );
  });

  it('keep the lock file complete for npm ci, and free of registry URLs', async () => {
    interface Locked {
      readonly resolved?: string;
      readonly optionalDependencies?: Readonly<Record<string, string>>;
    }
    const { packages }: { packages: Readonly<Record<string, Locked>> } = JSON.parse(
      await readFile(join(root, 'package-lock.json'), 'utf8'),
    );
    const entries = Object.values(packages);
    expect(entries.flatMap(({ resolved = '' }) => (resolved.includes('://') ? [resolved] : []))).toEqual([]);
    // npm omits the binaries of other platforms from the lock file if the configured registry does not serve them.
    const wanted = entries.flatMap(({ optionalDependencies = {} }) => Object.keys(optionalDependencies));
    expect(wanted.filter((name) => !(`node_modules/${name}` in packages))).toEqual([]);
  });

  it('make the formatter reject double-quoted strings', async () => {
    const scratch = await layOut([]);
    await writeFile(join(scratch, 'style.ts'), 'export const a = "double"\n');
    expect(await outputOf('biome', ['format', 'style.ts', '--reporter=summary'], scratch)).toContain('style.ts');
    await rm(scratch, { recursive: true });
  });
});
