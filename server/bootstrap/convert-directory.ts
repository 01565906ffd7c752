/** Converts a data directory of a release up to 0.11.0 at its first start, and logs the progress. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ServerConfig } from '../config/config.ts';
import { convertStore } from '../storage/conversion/convert-store.ts';
import type { DataDirectory } from '../storage/data-dir/data-directory.ts';
import { diskStore } from '../storage/data-dir/disk-store.ts';
import { readIdentity } from '../storage/data-dir/identity.ts';
import type { StartContext } from './start-context.ts';
import { StartupWait } from './startup-wait.ts';

const PROGRESS_MS = 5_000;

/** A stop request aborts the conversion, which then rejects with FatalError `stopped`. */
export async function convertDirectory(
  { path, identityFile }: DataDirectory,
  { clusterId, memberId, name }: ServerConfig,
  { logger, signal, diskCalls }: Pick<StartContext, 'logger' | 'signal' | 'diskCalls'>,
): Promise<void> {
  const engine = (await readIdentity(identityFile))?.oldEngine;
  const wait = new StartupWait(0, signal);
  const startedAt = performance.now();
  let loggedAt = -Infinity;
  await convertStore({
    directory: path,
    identityFile,
    owner: { identity: { clusterId, memberId }, name },
    newDisk: () => diskStore(path, { calls: diskCalls }),
    onProgress(step, records) {
      if (performance.now() - loggedAt >= PROGRESS_MS) {
        loggedAt = performance.now();
        logger.info('converting the data directory', { engine, step, records });
      }
      return wait.orStopped(nextTurn());
    },
  });
  if (loggedAt === -Infinity) return;
  const durationMs = Math.round(performance.now() - startedAt);
  logger.info('the data directory is converted: releases up to 0.11.0 cannot open it any more', { engine, durationMs });
}
