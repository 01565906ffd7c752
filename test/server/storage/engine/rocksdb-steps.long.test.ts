/** Follows the steps that an installed member prints when RocksDB cannot load. Compiling RocksDB takes many minutes. */
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { recordedStore, unpackMembers } from '../../../compatibility/released/released-data.ts';
import { StoreView } from '../../../compatibility/released/store-view.ts';
import { memberArguments, untilServing } from '../../../harness/etcd.ts';
import { newestNpmPath } from '../../../harness/node-release.ts';
import { installPackage, npmEnvironment, pack } from '../../../harness/package.ts';
import { startProcess } from '../../../harness/process.ts';
import { needsNightly } from '../../../harness/requirements.ts';

const PATH = needsNightly() ? await newestNpmPath() : undefined;

it.skipIf(PATH === undefined)(
  'the printed steps install RocksDB with npm 12, and a released data directory opens',
  async () => {
    const project = await mkdtemp(join(tmpdir(), 'quorate-rocksdb-'));
    onTestFinished(() => rm(project, { recursive: true }));
    const [spec] = await unpackMembers('one-rocksdb', 1, project, 'ab26b6b');
    if (spec === undefined) throw new Error('one member was unpacked');
    const { logFile, endpoint } = spec;
    const command = join(project, 'node_modules/.bin/quorate');
    const start = () => startProcess({ command, args: memberArguments(spec), logFile, env: { PATH } });
    // node-gyp would download the headers from outside the npm registry.
    const env = { ...npmEnvironment(), PATH, npm_config_nodedir: resolve(process.execPath, '../..') };
    const shell = (line: string) =>
      promisify(execFile)('bash', ['-c', line], { cwd: project, env, maxBuffer: Infinity });

    await installPackage(await pack(project), project, { PATH });
    expect(await (await start()).exited).toMatchObject({ code: 8 });
    const steps = [...(await readFile(logFile, 'utf8')).matchAll(/`(.+?)`/g)].map(([, step = '']) => step);
    for (const step of new Set(steps)) await shell(step);
    const member = await start();
    onTestFinished(() => member.signal('SIGKILL'));
    await untilServing(member, endpoint);
    const expected = await recordedStore('one-rocksdb');
    const view = new StoreView(endpoint);
    expect(await view.store(expected.revision)).toEqual(expected);
    view.close();
    await member.stop();
  },
);
