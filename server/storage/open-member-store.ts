/**
 * Opens a member's store: verifies that the data directory belongs to this member and engine, initializes it on the
 * first boot, and increments the boot count. A directory that does not match is rejected and left unchanged.
 *
 * The steps of the first boot, and the effect of a crash after each:
 *   identity `creating`       nothing was acknowledged, so the next start initializes again
 *   initial state in engine   the next start finds it complete and continues
 *   identity `ready`          from now on, an empty engine means data loss
 */
import { successionOf } from '../../common/cluster-lineage.ts';
import { FEATURE_LEVEL } from '../lib/feature-level.ts';
import type { ConfState, HardState } from '../raft/types.ts';
import type { MemberInfo } from '../state/model/result.ts';
import * as codec from './codec/codec.ts';
import { EngineMemberStore, type OpenedMember } from './engine-member-store.ts';
import type { StateHost } from './etcd-snapshot/backup.ts';
import type { Engine } from './engine/engine.ts';
import { SEEDED_LOG_START, seedCounters, FIRST_GENERATION, firstRecords, memberWrite } from './first-state.ts';
import { type Migration, MIGRATIONS, newestFormat, type StoreVersion } from './formats.ts';
import { FIRST_NUMBER } from './data-dir/bootstrap-disks.ts';
import {
  forcedIdentity,
  hexId,
  type IdentityFile,
  identityMissing,
  type MemberIdentity,
  readIdentity,
  type StoredIdentity,
  writeIdentity,
} from './data-dir/identity.ts';
import { everyKey, memberSubkey, metaKey, stateKey } from './codec/keys.ts';
import type { MemberStore } from './member-store.ts';
import { identityOp, metaPut, stateOp } from './codec/record-ops.ts';
import { CORRUPTION_ADVICE, DataDirectoryError, StorageCorruptionError } from './storage-errors.ts';

export interface OpenMemberStoreOptions extends StateHost {
  /** An unopened engine. If `openMemberStore` rejects, it leaves the engine closed. */
  readonly engine: Engine;
  readonly identityFile: IdentityFile;
  /** The IDs derived from the bootstrap flags. The first boot stores them, and later boots use the stored IDs. */
  readonly identity: MemberIdentity;
  /** The configured member name. If the stored IDs differ from `identity`, the stored name must match this one. */
  readonly name?: string;
  /** The initial configuration and members. Only the first boot uses them. */
  readonly bootstrap: MemberBootstrap;
  /** Data of a higher feature level is rejected. Default: the level of this release. */
  readonly knownLevel?: number;
  /** Default: the migrations of this release. */
  readonly migrations?: readonly Migration[];
}

export interface MemberBootstrap {
  /** The initial Raft configuration. Empty for a member that joins an existing cluster. */
  readonly conf: ConfState;
  readonly members: readonly MemberInfo[];
  /** The start of a new store's counters, such as fencing tokens. Default: 1. */
  readonly firstNumber?: number;
  /** At most `firstNumber`, which is the default. Lower revisions count as compacted. */
  readonly firstRevision?: number;
}

/** The fields of the identity file that the first boot keeps. */
type Origin = Pick<StoredIdentity, 'bootstrapDisks' | 'guard'>;

/** Opens the engine and returns the store. Rejects with DataDirectoryError, StorageCorruptionError or EngineError. */
export async function openMemberStore(options: OpenMemberStoreOptions): Promise<MemberStore> {
  const { engine, identityFile } = options;
  const stored = await readIdentity(identityFile);
  if (stored !== undefined) checkEngine(stored, engine);
  await engine.open();
  try {
    const origin: Origin = { bootstrapDisks: stored?.bootstrapDisks ?? new Map(), guard: stored?.guard };
    if (await isFirstBoot(engine, stored)) await firstBoot(options, origin, stored?.phase === 'joining');
    const opened = await nextBoot(options, stored);
    if (stored?.phase !== 'ready') {
      await writeIdentity(identityFile, { ...opened, engine: engine.name, phase: 'ready', ...origin, isAlone: false });
    } else if (stored.clusterId !== opened.clusterId) {
      await writeIdentity(identityFile, forcedIdentity(stored, opened.clusterId));
    }
    return new EngineMemberStore(engine, opened, options);
  } catch (error: unknown) {
    await engine.close();
    throw error;
  }
}

function checkEngine(stored: StoredIdentity, engine: Engine): void {
  if (stored.engine === engine.name) return;
  const message = `the data directory was made by ${stored.engine}, this start uses ${engine.name}: start with \
--storage-engine ${stored.engine}, or with an empty data directory as a new member`;
  throw new DataDirectoryError('WRONG_ENGINE', message);
}

/** Returns the error code for the first ID that differs, or undefined if the identities are equal. */
function differenceOf(a: MemberIdentity, b: MemberIdentity): 'WRONG_CLUSTER' | 'WRONG_MEMBER' | undefined {
  if (a.clusterId !== b.clusterId) return 'WRONG_CLUSTER';
  return a.memberId === b.memberId ? undefined : 'WRONG_MEMBER';
}

function describeIds({ clusterId, memberId }: MemberIdentity): string {
  return `member ${hexId(memberId)} of cluster ${hexId(clusterId)}`;
}

/** Throws if the identity file and the database name different members, which means that two directories were mixed. */
function checkFile(file: StoredIdentity | undefined, database: MemberIdentity): void {
  // Until the first boot has finished, the member has acknowledged nothing, so it is harmless if the identity file and
  // the database name different members.
  if (file?.phase !== 'ready') return;
  // `--force-new-cluster` writes the database first, and may have crashed before it wrote the file.
  if (file.memberId === database.memberId && successionOf(database.clusterId, file.clusterId) === 'forced') return;
  const difference = differenceOf(file, database);
  if (difference === undefined) return;
  const message = `identity.json belongs to ${describeIds(file)}, but the database beside it belongs to ${describeIds(database)}. \
${CORRUPTION_ADVICE}`;
  throw new DataDirectoryError(difference, message);
}

/**
 * Throws if the directory belongs to another member. The configured IDs derive from flags that may change later (URLs,
 * cluster token, member list), so if the IDs differ, the member name decides.
 */
async function checkOwner(options: OpenMemberStoreOptions, generation: number, stored: MemberIdentity): Promise<void> {
  const difference = differenceOf(stored, options.identity);
  if (difference === undefined) return;
  const subkey = memberSubkey(stored.memberId);
  const record = await options.engine.get(stateKey(generation, subkey));
  const what = 'the record of this member';
  const { name: found, peerUrls }: Pick<MemberInfo, 'name' | 'peerUrls'> =
    record === undefined ? { name: '', peerUrls: [] } : codec.decodeRecord(codec.decodeMember, subkey, record, what);
  // A member that stopped before it published its name is stored without a name, or with its address as the name.
  const isNamed = found !== '' && !peerUrls.some((url) => url.endsWith(`://${found}`));
  if (options.name !== undefined && (options.name === found || !isNamed)) return;
  const message = `the data directory belongs to "${found}", ${describeIds(stored)}; this start is for \
"${options.name ?? ''}", ${describeIds(options.identity)}: check --data-dir and --name`;
  throw new DataDirectoryError(difference, message);
}

async function isFirstBoot(engine: Engine, stored: StoredIdentity | undefined): Promise<boolean> {
  const isEmpty = await isEngineEmpty(engine);
  if (isEmpty && stored?.phase === 'ready') {
    const message = `the data directory belongs to member ${hexId(stored.memberId)}, but its ${engine.name} database is \
empty: its files were lost. ${CORRUPTION_ADVICE}`;
    throw new DataDirectoryError('ENGINE_EMPTIED', message);
  }
  if (!isEmpty && stored === undefined) throw identityMissing(`the ${engine.name} database`);
  return isEmpty;
}

async function isEngineEmpty(engine: Engine): Promise<boolean> {
  const iterator = engine.iterate(everyKey);
  try {
    return (await iterator.next(1)).length === 0;
  } finally {
    await iterator.close();
  }
}

async function firstBoot(options: OpenMemberStoreOptions, origin: Origin, isJoining: boolean): Promise<void> {
  const { engine, identityFile, identity, bootstrap } = options;
  // Only the identity `joining` names the cluster to join. Without it, a restart could bootstrap an empty cluster.
  if (!isJoining)
    await writeIdentity(identityFile, {
      ...identity,
      engine: engine.name,
      phase: 'creating',
      ...origin,
      isAlone: false,
    });
  const { conf, members, firstNumber = FIRST_NUMBER, firstRevision = firstNumber } = bootstrap;
  const isSeeded = firstNumber > FIRST_NUMBER;
  const start = isSeeded ? { ...SEEDED_LOG_START, conf } : { index: 0, term: 0, conf };
  const writes = [...members.map(memberWrite), ...(isSeeded ? seedCounters(firstNumber, firstRevision) : [])];
  const ops = writes.map((write) => stateOp(FIRST_GENERATION, write));
  const first = firstRecords(identity, { ...start, revision: firstRevision, level: 0 });
  await engine.write([...first, ...ops], { sync: true });
}

async function nextBoot(options: OpenMemberStoreOptions, file: StoredIdentity | undefined): Promise<OpenedMember> {
  const { engine, knownLevel = FEATURE_LEVEL, migrations = MIGRATIONS } = options;
  const [identityRecord, bootRecord, hardStateRecord, activeRecord] = await engine.getMany([
    metaKey.identity,
    metaKey.boot,
    metaKey.hardState,
    metaKey.active,
  ]);
  const stored = openMeta(codec.decodeIdentity, metaKey.identity, identityRecord, 'the identity record');
  checkVersion(stored, { format: newestFormat(migrations), level: knownLevel });
  checkFile(file, stored);
  const boot = openMeta(codec.decodeNumber, metaKey.boot, bootRecord, 'the boot count') + 1;
  const hardState: HardState = openMeta(codec.decodeHardState, metaKey.hardState, hardStateRecord, 'the hard state');
  const active = openMeta(codec.decodeActive, metaKey.active, activeRecord, 'the record of the active generation');
  await checkOwner(options, active.generation, stored);
  const format = await migrate(engine, stored, migrations);
  await engine.write([metaPut(metaKey.boot, codec.encodeNumber(boot))], { sync: true });
  const { clusterId, memberId, level } = stored;
  return { clusterId, memberId, boot, hardState, active, version: { format, level }, knownLevel };
}

function openMeta<T>(decode: (payload: Buffer) => T, key: Buffer, record: Buffer | undefined, what: string): T {
  if (record === undefined) throw new StorageCorruptionError(`${what} is missing from the data directory`);
  return codec.decodeRecord(decode, key, record, what);
}

/** Throws if the data is too new. Call it before decoding any other record, whose encoding may have changed. */
function checkVersion({ format, level }: StoreVersion, known: StoreVersion): void {
  if (format > known.format) refuseNewer(`format ${format}`, `format ${known.format}`);
  if (level > known.level) refuseNewer(`feature level ${level}`, `level ${known.level}`);
}

function refuseNewer(found: string, newest: string): never {
  const message = `the data directory has ${found}, this release reads up to ${newest}: start the release that wrote it, \
or a newer one`;
  throw new DataDirectoryError('FORMAT_UNKNOWN', message);
}

/**
 * Runs the pending storage format migrations, except those that need a higher feature level (like etcd's cluster
 * version) than the stored one. Returns the resulting format version.
 */
async function migrate(
  engine: Engine,
  stored: MemberIdentity & StoreVersion,
  migrations: readonly Migration[],
): Promise<number> {
  let { format } = stored;
  for (const { to, level, run } of migrations) {
    if (to !== format + 1 || level > stored.level) continue;
    await run(engine);
    format = to;
    await engine.write([identityOp(stored, { format, level: stored.level })], { sync: true });
  }
  return format;
}
