/** Helpers that create real data directories, corrupt copies of them, and report what a member then loads. */
import { createHash } from 'node:crypto';
import { cp, mkdtemp, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { connect } from '../../../client/index.ts';
import { createConfig, type ServerConfig } from '../../../server/config/config.ts';
import { FatalError } from '../../../server/host/exit-codes.ts';
import { startFailure } from '../../../server/wiring/exit-mapping.ts';
import type { Random } from '../../../server/lib/random.ts';
import { rebuildState } from '../../../server/node/apply/rebuild.ts';
import type { HardState } from '../../../server/raft/types.ts';
import { startServer } from '../../../server/server.ts';
import { openDataDirectory } from '../../../server/storage/data-dir/data-directory.ts';
import { diskStore } from '../../../server/storage/data-dir/disk-store.ts';
import { openMemberStore } from '../../../server/storage/open-member-store.ts';
import { pick } from '../../../testing/virtual/draws.ts';
import { copyRunning } from '../../harness/running-copy.ts';
import { filesIn } from './disk-kit.ts';
import { allChunks } from './member-kit.ts';

/** A summary of the data that a member loads at startup. Corruption must never silently reduce it. */
export interface LoadedSummary {
  readonly hardState: HardState;
  readonly lastIndex: number;
  readonly log: string;
  readonly appliedIndex: number;
  readonly state: string;
}

function configOf(dataDir: string): ServerConfig {
  const options = { 'data-dir': dataDir, 'heartbeat-interval': 20, 'election-timeout': 200 };
  // The log is trimmed, so that it cannot replace a lost table.
  const trimming = { 'snapshot-count': 200, 'snapshot-catchup-entries': 20 };
  return { ...createConfig({ ...options, ...trimming }), listenClientUrls: [], listenPeerUrls: [] };
}

/**
 * Creates the data directories `killed` and `stopped` in `folder`, as SIGKILL and SIGTERM would leave them. The member
 * runs three times, so that there are several table files, and entries that only the log has.
 */
export async function makeMembers(folder: string): Promise<void> {
  const running = join(folder, 'running');
  for (const boot of [1, 2, 3]) {
    const server = await startServer(configOf(running));
    const client = await connect(server);
    for (let key = 0; key < 120; key += 1)
      await client.kv.put(`life ${boot} key ${key}`, 'v'.repeat(10 + ((key * 37) % 900)));
    await client.kv.delete(`life ${boot} key 7`);
    await Promise.all(
      Array.from({ length: 60 }, (_, key) => client.kv.put(`life ${boot} together ${key}`, 'w'.repeat(50))),
    );
    if (boot === 3) await copyRunning(running, join(folder, 'killed'));
    await client.close();
    await server.stop();
  }
  await cp(running, join(folder, 'stopped'), { recursive: true });
}

/** Loads the data directory. Rejects with the error that would make the server exit. */
export async function startOn(path: string): Promise<LoadedSummary> {
  try {
    return await found(path);
  } catch (error: unknown) {
    throw startFailure(error);
  }
}

async function found(path: string): Promise<LoadedSummary> {
  const directory = await openDataDirectory(path);
  const config = configOf(path);
  const store = await openMemberStore({
    ...diskStore(path),
    identityFile: directory.identityFile,
    identity: config,
    name: config.name,
    bootstrap: { conf: { voters: [config.memberId], learners: [] }, members: [] },
  });
  try {
    const { hardState, logStart, entries, applied } = await store.load();
    await rebuildState(store);
    const log = entries.map(({ index, term, ...entry }) => [index, term, 'data' in entry ? entry.data : '']);
    return {
      hardState,
      lastIndex: logStart.index + entries.length,
      log: digest(log.map((entry) => entry.join(' '))),
      appliedIndex: applied.index,
      state: digest(await allChunks(store)),
    };
  } finally {
    await store.close();
  }
}

function digest(parts: readonly (string | Buffer)[]): string {
  const hash = createHash('sha1');
  for (const part of parts) hash.update(part);
  return hash.digest('hex');
}

const KINDS = ['bit', 'cut', 'sector', 'page', 'gone'] as const;
const ZEROED_BYTES = { sector: 512, page: 4096 };

/** The name of the database's folder is random, so a seed must not depend on it. */
const byName = (a: string, b: string): number => basename(a).localeCompare(basename(b));

/** Corrupts or deletes one random file in `folder`, and returns a description of the change. */
export async function corruptRandomFile(folder: string, random: Random): Promise<string> {
  const files = filesIn(folder).toSorted(byName);
  const path = pick(random, files);
  const name = path.slice(folder.length + 1);
  const kind = pick(random, KINDS);
  const { size } = await stat(path);
  if (kind === 'gone' || size === 0) {
    await rm(path);
    return `${name} is gone`;
  }
  const bytes = await readFile(path);
  // Most of a segment is zeros, so most changes go to the used part of a file.
  const usedBytes = bytes.findLastIndex((byte) => byte !== 0) + 1;
  const at = random.below(usedBytes > 0 && random.below(4) > 0 ? usedBytes : size);
  if (kind === 'cut') {
    await truncate(path, at);
    return `${name} is cut at ${at} of ${size}`;
  }
  const bit = random.below(8);
  if (kind === 'bit') bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << bit), at);
  else {
    const start = at - (at % ZEROED_BYTES[kind]);
    bytes.fill(0, start, Math.min(size, start + ZEROED_BYTES[kind]));
  }
  await writeFile(path, bytes);
  return `${kind === 'bit' ? `bit ${bit}` : `the ${kind}`} of byte ${at} of ${size} of ${name}`;
}

export async function copyOf(folder: string, into: string): Promise<string> {
  const copy = await mkdtemp(join(into, 'copy-'));
  await cp(folder, copy, { recursive: true });
  return copy;
}

export function isRefusal(error: unknown): error is FatalError {
  return error instanceof FatalError && error.reason === 'badDataDir';
}
