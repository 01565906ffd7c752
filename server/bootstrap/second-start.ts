/**
 * Stops the second start of a running member before it opens the store. If the lock file was deleted, only the ports
 * reveal the running member, and opening the store would end that member.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { ServerConfig } from '../config/config.ts';
import { findUrlInUse } from '../rpc/listener/bind-all.ts';
import { identityFileIn } from '../storage/data-dir/data-directory.ts';
import { readIdentity } from '../storage/data-dir/identity.ts';
import { refuseLocked } from '../storage/data-dir/store-folders.ts';
import type { DiskCalls } from '../storage/disk-calls.ts';

/** A process that is exiting, such as a replaced etcd, gets a second to free its ports. */
const RETRIES_MAX = 10;
const RETRY_MS = 100;

/** Rejects if a client or peer URL is in use: with EngineError LOCKED if the store is locked, or else with ListenError. */
export async function refuseSecondStart(config: ServerConfig, diskCalls: DiskCalls): Promise<void> {
  // Opening the data directory reports an identity that cannot be read.
  const stored = await diskCalls.watch(readIdentity(identityFileIn(config.dataDir))).catch(() => undefined);
  // No member runs on a new or restored directory, and its start may wait for peers long before it needs its ports.
  const mayBeRunning = stored?.phase === 'ready' && stored.pendingRestore === undefined;
  // A member of 0.11.0 that waits for its peers holds no lock, and the conversion would delete its files.
  const needsConversion = stored?.oldEngine !== undefined;
  if (!mayBeRunning && !needsConversion) return;
  const urls = [...config.listenPeerUrls, ...config.listenClientUrls, ...(config.listenClientHttpUrls ?? [])];
  let inUse = await findUrlInUse(urls);
  if (inUse === undefined) return;
  await refuseLocked(config.dataDir);
  for (let retries = 0; inUse !== undefined && retries < RETRIES_MAX; retries += 1) {
    await delay(RETRY_MS);
    inUse = await findUrlInUse(urls);
  }
  if (inUse !== undefined) throw inUse;
}
