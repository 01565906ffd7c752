/** The `backup` commands. */
import { spawn } from 'node:child_process';
import { checkBackup, isStandardStream, saveBackup } from '../inspect/backup-file.js';
import { chooseBackupSource } from '../inspect/backup-source.js';
import { Failure } from '../core/failure.js';
import { oneLine } from '#common/control-characters.js';
import { formatSize } from '../output/text.js';
import { doneView } from '../output/view.js';
import type { Command } from './command.js';
import { serverCommand } from './server-command.js';

export const save: Command = async ({ args, opts, output, cluster, host, signal }) => {
  const [path = ''] = args;
  const { admin, target } = await cluster();
  const { endpoint, warning } = await chooseBackupSource(admin, {
    timeout: target.memberTimeoutMs,
    allowsStale: opts.has('allow-stale'),
  });
  const backup = admin.maintenance.backup({ endpoint });
  const facts = { ...(await saveBackup(backup, path, host, signal)), revision: backup.revision };
  if (warning !== undefined) output.note(oneLine(warning));
  const text = `${path}: ${formatSize(facts.bytes)}, the state at revision ${facts.revision}`;
  if (!isStandardStream(path, 1))
    return doneView(oneLine(text), { file: path, ...facts, ...(warning !== undefined && { warning }) }, path);
  output.note(oneLine(text));
  return 'done';
};

export const check: Command = async ({ args, signal }) => {
  const [path = ''] = args;
  const facts = await checkBackup(path, signal);
  const text = `${path}: intact, ${formatSize(facts.bytes)}, SHA-256 ${facts.sha256}`;
  return doneView(oneLine(text), { file: path, ...facts }, facts.sha256);
};

/** Runs `quorate restore`, because only the server knows the format of a data directory. */
export const restore: Command = async ({ rest }) => {
  const [program, ...first] = serverCommand();
  const child = spawn(program, [...first, 'restore', ...rest], { stdio: 'inherit' });
  return new Promise((resolve, reject) => {
    child.once('error', (error) => {
      const hint = 'it is part of the quorate package, and must be on the PATH';
      reject(new Failure('failed', `cannot start the quorate command: ${error.message}`, { hint, cause: error }));
    });
    child.once('exit', (code) => resolve(code ?? 'interrupted'));
  });
};
