/** A smoke test of the packed client on Bun and Deno, against a member that runs on Node.js. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { useMembers } from '../harness/etcd.ts';
import { downloadPackage } from '../harness/node-release.ts';
import { installPackage, packClient } from '../harness/package.ts';
import { needsNightly } from '../harness/requirements.ts';

const runtimes = [
  { spec: '@oven/bun-linux-x64@1.5.0', program: 'bin/bun', args: ['--no-install'] },
  { spec: '@deno/linux-x64-glibc@2.9.10', program: 'deno', args: ['run', '--allow-all'] },
];

const app = `
  import { connect, put, QuorateError } from '@quorate/client';
  const client = await connect();
  const { revision } = await client.kv.put('key', 'first');
  await client.mutex('lock').run(async (lock) => {
    await new Promise((resolve) => setTimeout(resolve, 3_000)); // longer than the TTL
    await client.txn().require(lock).then(put('key', 'second')).commit();
  }, { ttl: 2_000 });
  for await (const batch of client.watch('key', { from: revision + 1 })) {
    if (batch.kind !== 'events') continue;
    console.log(batch.events[0].kv.text());
    break;
  }
  console.log(await client.kv.get('').catch((error) => error instanceof QuorateError));
  console.log((await client.admin.members.list()).length);
  await client.close();`;

describe.runIf(needsNightly())('@quorate/client', () => {
  const cluster = useMembers('quorate', 1);
  let project = '';

  beforeAll(async () => {
    project = await mkdtemp(join(tmpdir(), 'quorate-runtimes-'));
    await installPackage(await packClient(project), project);
    await writeFile(join(project, 'app.js'), app);
  });
  afterAll(() => rm(project, { recursive: true }));

  it.for(runtimes)('keeps a lock, watches a key and exits on $spec', async ({ spec, program, args }, { skip }) => {
    const folder = (await downloadPackage(spec, program)) ?? skip(`needs ${spec}`);
    const env = { HOME: project, QUORATE_ENDPOINTS: cluster().endpoints[0], NO_COLOR: '1' };
    const noReports = { DO_NOT_TRACK: '1', DENO_NO_UPDATE_CHECK: '1' };
    const options = { cwd: project, env: { ...env, ...noReports }, timeout: 60_000 };
    const output = await promisify(execFile)(join(folder, program), [...args, 'app.js'], options);
    expect(output).toEqual({ stdout: 'second\ntrue\n1\n', stderr: '' });
  });
});
