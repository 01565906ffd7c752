/** The examples of the documents, run as they stand against a member of their own. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { requirePeer, useMembers } from '../harness/etcd.js';
import { runnableBlocks } from './doc-blocks.js';

const run = promisify(execFile);
const root = resolve(import.meta.dirname, '../..');
const blocks = await runnableBlocks();
const client = join(root, 'client/dist/index.js');
const server = join(root, 'server/dist/index.js');
const builtModules: Readonly<Record<string, string>> = {
  quorate: client,
  '@quorate/client': client,
  'quorate/server': server,
  '@quorate/server': server,
  'quorate/cron': join(root, 'client/dist/cron-index.js'),
  'quorate/otel': join(root, 'client/dist/otel/index.js'),
  'node-cron': fileURLToPath(import.meta.resolve('node-cron')),
};

describe.each(['quorate', 'etcd'] as const)('the examples, with %s', (program) => {
  if (!requirePeer(program, 'quorate')) return;
  const cluster = useMembers(program, 1);
  let folder = '';

  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-examples-'));
  });
  afterAll(() => rm(folder, { recursive: true, force: true }));

  const runnable = blocks.filter(({ needsGrants }) => program === 'quorate' || !needsGrants);

  it.each(runnable)('$name', async ({ name, code }) => {
    const [endpoint = ''] = cluster().endpoints;
    const text = code
      .replaceAll(/'(quorate|@quorate|node-cron)(\/\w+)?'/g, (imported) =>
        JSON.stringify(builtModules[imported.slice(1, -1)]),
      )
      .replaceAll('127.0.0.1:2379', endpoint);
    const file = join(folder, `${name.replaceAll(/\W/g, '-')}.mts`);
    await writeFile(file, text);
    const tsx = join(root, 'node_modules/tsx/dist/loader.mjs');
    const { stderr } = await run(process.execPath, ['--import', tsx, file], { cwd: folder, timeout: 60_000 });
    expect(stderr).toBe('');
  });
});
