/** Writes backups to files, pipes and stdout, and reads them back. */
import { constants, createWriteStream, fstatSync, openSync, type Stats, statSync } from 'node:fs';
import { Socket } from 'node:net';
import { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { createGzip } from 'node:zlib';
import type { Backup } from '../../client/index.ts';
import { decompressed, openSource } from '../../common/platform/backup-stream.ts';
import { replaceFileWith } from '../../common/platform/replace-file.ts';
import { exitCodes } from '../core/exit.ts';
import { Failure, usageError } from '../core/failure.ts';
import type { Host } from '../core/host.ts';
import { type BackupInfo, BackupVerifier } from './backup-format.ts';

const READER_POLL_MS = 50;
/** Matches paths of open file descriptors, such as /dev/fd/3. They are written directly, not replaced by a rename. */
const DESCRIPTOR_PATH = /^\/dev\/(stderr|fd\/\d+)$|^\/proc\/[^/]+\/fd\/\d+$/;

/** Whether `path` is `-`, or another name of stdin (0) or stdout (1), such as /dev/stdout. */
export function isStandardStream(path: string, descriptor: 0 | 1): boolean {
  if (path === '-') return true;
  const named = tryStat(path);
  const opened = fstatSync(descriptor);
  return named !== undefined && named.ino !== 0 && named.ino === opened.ino && named.dev === opened.dev;
}

/** Saves a backup, with gzip if `path` ends in `.gz`. A regular file gets its name only once it is complete. */
export async function saveBackup(backup: Backup, path: string, host: Host, signal: AbortSignal): Promise<BackupInfo> {
  const verifier = new BackupVerifier();
  async function* download(): AsyncGenerator<Uint8Array> {
    for await (const blob of backup) {
      verifier.add(blob);
      yield blob;
    }
  }
  const writeTo = async (sink: Writable): Promise<BackupInfo> => {
    if (path.endsWith('.gz')) await pipeline(download(), createGzip(), sink, { signal });
    else await pipeline(download(), sink, { signal });
    return verifier.finish();
  };
  try {
    const stream = await openStream(path, host, signal);
    if (stream !== undefined) return await writeTo(stream);
    return await replaceFileWith(path, (file) => writeTo(sinkOf((chunk) => file.writeFile(chunk))));
  } catch (error) {
    if (!isFileError(error)) throw error;
    throw new Failure('failed', `cannot write the backup: ${error.message}`, { cause: error });
  }
}

/** Opens stdout, a pipe or a device for writing. Returns undefined if `path` is a regular file or does not exist. */
async function openStream(path: string, host: Host, signal: AbortSignal): Promise<Writable | undefined> {
  if (isStandardStream(path, 1)) {
    if (host.isTerminal) throw usageError('a backup is binary data, and stdout is a terminal', 'redirect or pipe it');
    return sinkOf((chunk) => printChunk(host, chunk));
  }
  const stats = tryStat(path);
  if (stats === undefined || (stats.isFile() && !DESCRIPTOR_PATH.test(path))) return undefined;
  if (stats.isBlockDevice()) throw new Failure('failed', `cannot write the backup: ${path} is a block device`);
  if (!stats.isFIFO()) return createWriteStream(path);
  // Poll until the named pipe has a reader. A blocking open would wait too, but no signal could interrupt it.
  for (;;) {
    try {
      return new Socket({ fd: openSync(path, constants.O_WRONLY | constants.O_NONBLOCK), readable: false });
    } catch (error) {
      if (!isFileError(error) || error.code !== 'ENXIO') throw error;
    }
    await delay(READER_POLL_MS, undefined, { signal });
  }
}

/** Writes part of a backup to stdout. If the reader closes the pipe, quoratectl fails instead of exiting with 0. */
async function printChunk(host: Host, chunk: Buffer): Promise<void> {
  const fail = (code: number): void => {
    if (code !== exitCodes.done) return;
    host.printError('quoratectl: cannot write the backup: the reader closed stdout\n');
    process.exitCode = exitCodes.failed;
  };
  process.once('exit', fail);
  await host.print(chunk).finally(() => process.off('exit', fail));
}

/** Throws Failure unless the backup is complete and intact. */
export async function checkBackup(path: string, signal: AbortSignal): Promise<BackupInfo> {
  const verifier = new BackupVerifier();
  try {
    const source = isStandardStream(path, 0) ? process.stdin : openSource(path);
    const sink = sinkOf(async (chunk) => verifier.add(chunk));
    await Promise.race([pipeline(decompressed(source), sink), rejectOnAbort(signal)]);
  } catch (error) {
    if (error instanceof Failure) throw error;
    throw new Failure('failed', `cannot read the backup: ${String(error)}`, { cause: error });
  }
  return verifier.finish();
}

function rejectOnAbort(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason), { once: true }));
}

function sinkOf(write: (chunk: Buffer) => Promise<void>): Writable {
  return new Writable({ write: (chunk: Buffer, _encoding, done) => void write(chunk).then(() => done(), done) });
}

function tryStat(path: string): Stats | undefined {
  try {
    return statSync(path);
  } catch {
    // Ignore the error: the caller opens the path next, and reports any failure then.
    return undefined;
  }
}

function isFileError(error: unknown): error is NodeJS.ErrnoException {
  return error instanceof Error && 'syscall' in error;
}
