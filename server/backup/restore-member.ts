/**
 * Makes the data directory of a member from a backup: the first one of a new cluster. The identity file says `restoring` until all is
 * durable, so that no member ever starts from a part.
 */
import { FEATURE_LEVEL } from '../lib/feature-level.js';
import type { MemberRecord } from '../state/model/result.js';
import { stateOp } from '../storage/codec/record-ops.js';
import { type Engine, EngineError, type EngineOp } from '../storage/engine/engine.js';
import { WritesAhead } from '../storage/engine/writes-ahead.js';
import type { BoltReader } from '../storage/etcd-snapshot/bolt-reader.js';
import { type RestoredState, type RestoreOptions, restoreState } from '../storage/etcd-snapshot/restored-state.js';
import { COUNTED_START, FIRST_GENERATION, firstRecords, memberWrite } from '../storage/first-state.js';
import {
  hexId,
  type IdentityFile,
  type MemberIdentity,
  readIdentity,
  writeIdentity,
} from '../storage/data-dir/identity.js';
import { DataDirectoryError } from '../storage/storage-errors.js';

export interface RestoreMemberOptions extends Omit<RestoreOptions, 'startIndex'> {
  readonly backup: BoltReader;
  /** Of the directory, not opened yet. Once it has been closed, all of it is durable. */
  readonly newEngine: () => Engine;
  readonly identityFile: IdentityFile;
  /** Of the new cluster and its first member. */
  readonly identity: MemberIdentity;
  /** This one, and those whose names it must know because they come back with an empty disk. */
  readonly members: readonly MemberRecord[];
  /** Deletes what an attempt has left in the engine. */
  readonly clear: () => Promise<void>;
}

/** Rejects with BackupError, DataDirectoryError or EngineError. After a part of it was written, no member starts there before a restore has ended well. */
export async function restoreMember(options: RestoreMemberOptions): Promise<RestoredState> {
  const { newEngine, identityFile, identity, clear } = options;
  const stored = await readIdentity(identityFile);
  if (stored !== undefined && stored.phase !== 'restoring') {
    const message = `the data directory is that of member ${hexId(stored.memberId)}: name an empty one`;
    throw new DataDirectoryError('IN_USE', message);
  }
  await assertFree(newEngine());
  const engine = newEngine();
  const begun = { ...identity, engine: engine.name, founders: new Map(), isAlone: false };
  await writeIdentity(identityFile, { ...begun, phase: 'restoring' });
  await clear();
  let restored: RestoredState;
  await engine.open();
  try {
    restored = await restoreInto(engine, options);
    await engine.close();
  } catch (error: unknown) {
    await engine.close().catch(() => undefined);
    await clear();
    throw error;
  }
  if ((await readIdentity(identityFile))?.memberId !== identity.memberId) {
    const message = 'another restore has begun in the data directory at the same time: restore it once more';
    throw new DataDirectoryError('IN_USE', message);
  }
  await writeIdentity(identityFile, { ...begun, phase: 'ready' });
  return restored;
}

/** Rejects with LOCKED while another restore is at work there. What an earlier one has left may be damaged. */
async function assertFree(engine: Engine): Promise<void> {
  try {
    await engine.open();
  } catch (error: unknown) {
    if (error instanceof EngineError && error.code === 'LOCKED') throw error;
  }
  await engine.close();
}

async function restoreInto(engine: Engine, options: RestoreMemberOptions): Promise<RestoredState> {
  const { backup, identity, members } = options;
  const startIndex = COUNTED_START.index;
  const batches = new Batches(engine);
  const restored = await restoreState(backup, { ...options, startIndex }, (writes) =>
    batches.add(writes.map((write) => stateOp(FIRST_GENERATION, write))),
  );
  await batches.end();
  const conf = { voters: [identity.memberId], learners: [] };
  const applied = { ...COUNTED_START, conf, revision: restored.revision, level: FEATURE_LEVEL };
  const head = members.map(memberWrite);
  const { compactedRevision } = restored;
  if (compactedRevision > 0) head.push({ kind: 'compacted', revision: compactedRevision });
  // All of these stand before the keys. In one table with them they would have the engine merge all tables when the member starts.
  const ops = head.map((write) => stateOp(FIRST_GENERATION, write));
  await engine.write([...firstRecords(identity, applied), ...ops], { sync: true });
  return restored;
}

/** With smaller ones, the engine and this process wait for each other more often. */
const BATCH_BYTES = 4 * 1024 * 1024;

class Batches {
  readonly #writes: WritesAhead;
  #ops: EngineOp[] = [];
  #bytes = 0;

  constructor(engine: Engine) {
    this.#writes = new WritesAhead(engine, 1);
  }

  async add(ops: readonly EngineOp[]): Promise<void> {
    for (const op of ops) {
      this.#ops.push(op);
      this.#bytes += op.key.length + (op.type === 'put' ? op.value.length : 0);
    }
    if (this.#bytes >= BATCH_BYTES) await this.#write();
  }

  async end(): Promise<void> {
    await this.#write();
    await this.#writes.end();
  }

  #write(): Promise<void> {
    const ops = this.#ops;
    this.#ops = [];
    this.#bytes = 0;
    return this.#writes.write(ops);
  }
}
