/** Runs the built package under Node.js's `--permission`, which forbids fsync whatever else is allowed. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { exitCodes } from '../../../server/host/exit-codes.ts';
import { ANY_PORTS, freePorts } from '../../harness/ports.ts';

const root = resolve(import.meta.dirname, '../../..');
const command = join(root, 'dist/server/quorate.cjs');
const portFlags = Object.entries(ANY_PORTS).map(([name, url]) => `--${name}=${url}`);
const allowsAll = ['fs-read=*', 'fs-write=*', 'net', 'addons', 'worker', 'child-process'].map((it) => `--allow-${it}`);
const REFUSAL = /permission model .* forbids fsync/;

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-permission-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

function node(...args: readonly string[]) {
  const options = { cwd: folder, env: {}, encoding: 'utf8', timeout: 100_000, killSignal: 'SIGKILL' } as const;
  return spawnSync(process.execPath, ['--no-warnings', ...args], options);
}

/** Returns the arguments that run `code` with the package's functions. */
function program(code: string): readonly string[] {
  const imports = `import { connect } from '${pathToFileURL(join(root, 'dist/client/index.js')).href}';
    import { createConfig, FatalError, startServer } from '${pathToFileURL(join(root, 'dist/server/index.js')).href}';`;
  return ['--input-type=module', '--eval', `${imports}\n${code}`];
}

const onDisk = `createConfig(${JSON.stringify({ ...ANY_PORTS, 'data-dir': 'data' })})`;
const inMemory = `const server = await startServer({ dataDir: ':memory:' });
  const client = await connect(server);
  await client.kv.put('key', 'stored');
  console.log((await client.kv.get('key'))?.text());
  await client.close();
  await server.stop();`;

describe.each([
  { mode: '--permission and all grants', flags: ['--permission', ...allowsAll] },
  { mode: '--permission and read access to only the package', flags: ['--permission', `--allow-fs-read=${root}`] },
  { mode: '--permission-audit', flags: ['--permission-audit'] },
])('with $mode', ({ flags }) => {
  it.each([
    { name: 'quorate', args: async () => [...portFlags, '--log-outputs=member.log'] },
    { name: 'quorate dev', args: async () => ['dev', `--port=${await freePorts(2)}`] },
    { name: 'quorate restore', args: async () => ['restore', '-', '--replace', ...portFlags] },
    { name: 'quorate import-etcd', args: async () => ['import-etcd', '-', ...portFlags] },
  ])('$name refuses a data directory, and creates no file', async ({ args }) => {
    const { status, stderr } = node(...flags, '--allow-net', command, ...(await args()), '--data-dir=data');
    expect(stderr).toMatch(REFUSAL);
    expect(status).toBe(exitCodes.storageUnavailable);
    expect(readdirSync(folder)).toEqual([]);
  });

  it('startServer rejects a data directory with a FatalError, and creates no file', () => {
    const code = `await startServer(${onDisk}).catch((error) => console.log(error instanceof FatalError, error.reason, error.message));`;
    const { stdout, stderr } = node(...flags, ...program(code));
    expect(stdout + stderr).toMatch(/^true storageUnavailable /);
    expect(stdout).toMatch(REFUSAL);
    expect(readdirSync(folder)).toEqual([]);
  });

  it('a member in memory serves requests', () => {
    const outcome = node(...flags, ...program(inMemory));
    expect(outcome).toMatchObject({ status: 0, stdout: 'stored\n', stderr: '' });
  });
});
