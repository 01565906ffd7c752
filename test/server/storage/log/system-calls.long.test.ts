/** Checks the syncs that no crash of a process reveals, in the system calls of a log on a real disk. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { requirePeer } from '../../../harness/etcd.ts';

const PROGRAM = `
  import { diskLogFolder } from '${import.meta.resolve('../../../../server/storage/log/disk-log-folder.ts')}';
  import { openEmpty } from '${import.meta.resolve('./log-model.ts')}';
  await (await openEmpty(diskLogFolder(process.argv[1]))).close();`;

it.runIf(requirePeer('strace'))('a log syncs each new file and its name, and its mark when it closes', async () => {
  const path = await mkdtemp(join(tmpdir(), 'quorate-log-'));
  onTestFinished(() => rm(path, { recursive: true }));
  const tracing = ['--follow-forks', '--decode-fds=path', '--trace=fsync,fdatasync,/^rename'];
  const node = [process.execPath, '--input-type=module', '--eval', PROGRAM, path];
  const { stderr } = await promisify(execFile)('strace', [...tracing, ...node]);
  const calls = [...stderr.matchAll(/(sync|rename)\w*\(.*?quorate-log-\w+\/?([\w.]*)/g)].map(
    ([, call, name]) => `${call} ${name || 'folder'}`,
  );
  const publish = (temporary: string) => [`sync ${temporary}`, `rename ${temporary}`, 'sync folder'];
  const creation = ['sync folder', ...publish('next.tmp')];
  const opening = ['sync folder', ...publish('synced.tmp'), 'sync synced'];
  expect(calls).toEqual([...creation, ...opening, ...publish('next.tmp'), 'sync synced']);
});
