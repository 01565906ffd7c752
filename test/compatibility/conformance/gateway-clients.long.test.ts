/**
 * Runs Patroni and the tests of etcd3gw against the JSON gateway. It downloads Debian packages, so it runs only in `npm
 * run test:nightly`. It needs root on Linux, to create a network namespace in which etcd's ports are free.
 */
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { requirePeer } from '../../harness/etcd.ts';
import { needs, needsNightly, needsLinux } from '../../harness/requirements.ts';

const run = promisify(execFile);
const quorate = resolve(import.meta.dirname, '../../../dist/server/quorate.cjs');
const script = (name: string): string => join(import.meta.dirname, 'gateway-clients', `${name}.sh`);
const isPossible = needsNightly() && needsLinux() && needs('root', process.getuid?.() === 0) && requirePeer('quorate');

describe.skipIf(!isPossible)('the JSON gateway', () => {
  let folder = '';

  /** Everything that the script has started ends with it. */
  async function runScript(name: string): Promise<readonly string[]> {
    const apart = ['--net', '--pid', '--fork', '--kill-child', '--mount-proc'];
    const { stdout } = await run('unshare', [...apart, 'bash', script(name), folder, quorate]);
    return stdout.trim().split('\n');
  }

  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-clients-'));
    await run('bash', [script('install'), folder]);
  }, 600_000);
  afterAll(() => rm(folder, { recursive: true, force: true }));

  it('passes the test suite of the Python client etcd3gw', async () => {
    const output = await runScript('etcd3gw');
    expect(output.at(-1)).toBe('OK');
    expect(output.join('\n')).toMatch(/Ran [2-9]\d tests/);
  });

  it('lets Patroni bootstrap, fail over, and rejoin the old primary as a replica', async () => {
    expect(await runScript('patroni')).toEqual([
      'pg1 is master',
      'pg2 is replica',
      'pg2 is master',
      'it has 7',
      'pg1 is replica',
    ]);
  });
});
