/** The `backup` commands. */
import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { checkBackup, isStandardStream, saveBackup } from '../inspect/backup-file.ts';
import { Failure, toFailure } from '../core/failure.ts';
import { oneLine } from '../../common/control-characters.ts';
import { formatSize } from '../output/text.ts';
import { doneView } from '../output/view.ts';
import type { Command } from './command.ts';

export const save: Command = async ({ args, opts, output, cluster, host, signal }) => {
  const [path = ''] = args;
  const { admin } = await cluster();
  const backup = admin.maintenance.backup({ allowStale: opts.has('allow-stale') });
  const saved = await saveBackup(backup, path, host, signal).catch(explainLostQuorum);
  const { revision, warning } = backup;
  const facts = { ...saved, revision };
  if (warning !== undefined) output.note(oneLine(warning));
  const text = `${path}: ${formatSize(facts.bytes)}, the state at revision ${facts.revision}`;
  if (!isStandardStream(path, 1))
    return doneView(oneLine(text), { file: path, ...facts, ...(warning !== undefined && { warning }) }, path);
  output.note(oneLine(text));
  return 'done';
};

function explainLostQuorum(error: unknown): never {
  const { code, message } = toFailure(error);
  if (code !== 'NO_LEADER') throw error;
  throw new Failure('unavailable', `no backup was saved: ${message.replace(/^no leader: /, '')}`, {
    hint: 'run `quoratectl doctor` to find the cause, or use --allow-stale with another file to save data that may lack writes',
  });
}

export const check: Command = async ({ args, signal }) => {
  const [path = ''] = args;
  const facts = await checkBackup(path, signal);
  const text = `${path}: intact, ${formatSize(facts.bytes)}, SHA-256 ${facts.sha256}`;
  return doneView(oneLine(text), { file: path, ...facts }, facts.sha256);
};

/** Runs `quorate restore`, because only the server knows the format of a data directory. */
export const restore: Command = async ({ rest }) => {
  const server = fileURLToPath(new URL('../../server/quorate.cts', import.meta.url));
  const child = spawn(process.execPath, [server, 'restore', ...rest], { stdio: 'inherit' });
  return new Promise((resolve, reject) => {
    child.once('error', (error) =>
      reject(new Failure('failed', `cannot start the quorate command: ${error.message}`, { cause: error })),
    );
    child.once('exit', (code) => resolve(code ?? 'interrupted'));
  });
};
