/** Helpers that create real data directories, corrupt copies of them, and report what a member then loads. */
import { createHash } from 'node:crypto';
import { cp, mkdtemp, readdir, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { connect } from '../../../client/index.ts';
import { createConfig, type ServerConfig } from '../../../server/config/config.ts';
import { FatalError } from '../../../server/host/exit-codes.ts';
import { startFailure } from '../../../server/wiring/exit-mapping.ts';
import type { Random } from '../../../server/lib/random.ts';
import { rebuildState } from '../../../server/node/apply/rebuild.ts';
import type { HardState } from '../../../server/raft/types.ts';
import { startServer } from '../../../server/server.ts';
import { openDataDirectory } from '../../../server/storage/data-dir/data-directory.ts';
import { createEngine, type ProductionEngine } from '../../../server/storage/choose-engine.ts';
import { openMemberStore } from '../../../server/storage/open-member-store.ts';
import { pick } from '../../../testing/virtual/draws.ts';
import { copyRunning } from '../../harness/running-copy.ts';
import { allChunks } from './member-kit.ts';

/** A summary of the data that a member loads at startup. Corruption must never silently reduce it. */
export interface LoadedSummary {
  readonly hardState: HardState;
  readonly lastIndex: number;
  readonly log: string;
  readonly appliedIndex: number;
  readonly state: string;
  readonly keys: number;
}

function configOf(dataDir: string, engine: ProductionEngine): ServerConfig {
  const options = { 'data-dir': dataDir, 'storage-engine': engine, 'heartbeat-interval': 20, 'election-timeout': 200 };
  return { ...createConfig(options), listenClientUrls: [], listenPeerUrls: [] };
}

/**
 * Creates the data directories `killed` and `stopped` in `folder`, as SIGKILL and SIGTERM would leave them. The member
 * runs three times, so that there are table files as well as a WAL.
 */
export async function makeMembers(folder: string, engine: ProductionEngine): Promise<void> {
  const running = join(folder, 'running');
  for (const boot of [1, 2, 3]) {
    const server = await startServer(configOf(running, engine));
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
export async function startOn(path: string, engine: ProductionEngine): Promise<LoadedSummary> {
  try {
    return await found(path, engine);
  } catch (error: unknown) {
    throw startFailure(error);
  }
}

async function found(path: string, engine: ProductionEngine): Promise<LoadedSummary> {
  const directory = await openDataDirectory(path);
  const config = configOf(path, engine);
  const store = await openMemberStore({
    engine: createEngine(engine, directory.engineLocation(engine)),
    identityFile: directory.identityFile,
    identity: config,
    name: config.name,
    bootstrap: { conf: { voters: [config.memberId], learners: [] }, members: [] },
  });
  try {
    const { hardState, logStart, entries, applied } = await store.load();
    const machine = await rebuildState(store);
    const log = entries.map(({ index, term, ...entry }) => [index, term, 'data' in entry ? entry.data : '']);
    return {
      hardState,
      lastIndex: logStart.index + entries.length,
      log: digest(log.map((entry) => entry.join(' '))),
      appliedIndex: applied.index,
      state: digest(await allChunks(store)),
      keys: machine.revision,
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

export async function filesIn(folder: string): Promise<readonly string[]> {
  const entries = await readdir(folder, { withFileTypes: true, recursive: true });
  return entries
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .sort();
}

/** Returns a hash of each file, except for the engine's info logs. */
export async function contentsOf(folder: string): Promise<ReadonlyMap<string, string>> {
  const files = (await filesIn(folder)).filter((path) => !/\/LOG(\.old)?$/.test(path));
  return new Map(await Promise.all(files.map(async (path) => [path, digest([await readFile(path)])] as const)));
}

const KINDS = ['bit', 'cut', 'page', 'gone'] as const;

/** Corrupts or deletes one random file in `folder`, and returns a description of the change. */
export async function corruptRandomFile(folder: string, random: Random): Promise<string> {
  const files = await filesIn(folder);
  const path = pick(random, files);
  const name = path.slice(folder.length + 1);
  const kind = pick(random, KINDS);
  const { size } = await stat(path);
  if (kind === 'gone' || size === 0) {
    await rm(path);
    return `${name} is gone`;
  }
  const at = random.below(size);
  if (kind === 'cut') {
    await truncate(path, at);
    return `${name} is cut at ${at} of ${size}`;
  }
  const bytes = await readFile(path);
  const bit = random.below(8);
  if (kind === 'bit') bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << bit), at);
  else bytes.fill(0, at - (at % 4096), Math.min(size, at - (at % 4096) + 4096));
  await writeFile(path, bytes);
  return kind === 'bit'
    ? `bit ${bit} of byte ${at} of ${size} of ${name}`
    : `the page of byte ${at} of ${size} of ${name}`;
}

export async function copyOf(folder: string, into: string): Promise<string> {
  const copy = await mkdtemp(join(into, 'copy-'));
  await cp(folder, copy, { recursive: true });
  return copy;
}

export function isRefusal(error: unknown): error is FatalError {
  return error instanceof FatalError && error.reason === 'badDataDir';
}
