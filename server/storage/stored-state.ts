/** Checks that a store's log, its state and the identity file belong together and to this member. It changes nothing. */
import { successionOf } from '../../common/cluster-lineage.ts';
import { FEATURE_LEVEL } from '../lib/feature-level.ts';
import type { MemberInfo } from '../state/model/result.ts';
import * as codec from './codec/codec.ts';
import { appliedSubkey, memberSubkey, stateKey } from './codec/keys.ts';
import { openRecord } from './codec/record.ts';
import { hexId, type MemberIdentity, type StoredIdentity } from './data-dir/identity.ts';
import type { Engine } from './engine/engine.ts';
import { type Migration, MIGRATIONS, newestFormat, type StoreVersion } from './formats.ts';
import type { LogMetadata } from './log/log-record.ts';
import type { LogContent } from './log/read-log.ts';
import type { AppliedPoint } from './member-store.ts';
import { forcedLog, readStateCluster, type StateCluster } from './state-cluster.ts';
import { CORRUPTION_ADVICE, DataDirectoryError, refuse } from './storage-errors.ts';

/** The member and the release that want to open a store. */
export interface StoreOwner {
  /** The IDs derived from the bootstrap flags. The first boot stores them, and later boots use the stored IDs. */
  readonly identity: MemberIdentity;
  /** The configured member name. If the stored IDs differ from `identity`, the stored name must match this one. */
  readonly name?: string;
  /** Data of a higher feature level is rejected. Default: the level of this release. */
  readonly knownLevel?: number;
  /** Default: the migrations of this release. */
  readonly migrations?: readonly Migration[];
}

/** The content of the state's first record. */
export interface StoredState extends codec.StateMark {
  readonly applied: AppliedPoint;
}

type StateReader = Pick<Engine, 'get'>;

export interface CheckedStore {
  readonly state: StoredState;
  /** Set if a crash has interrupted `--force-new-cluster`. It must replace the log. */
  readonly forced: LogContent | undefined;
}

/** `cluster` returns the cluster of the state. Rejects with DataDirectoryError or StorageCorruptionError. */
export async function checkStore(
  log: LogContent,
  state: StateReader,
  file: StoredIdentity | undefined,
  owner: StoreOwner,
  cluster = (): Promise<StateCluster> => readStateCluster(state),
): Promise<CheckedStore> {
  const { metadata, entries } = log;
  checkVersion(metadata, owner);
  checkFile(file, metadata);
  await checkOwner(state, metadata, owner);
  const stored = await readState(state, metadata.generation);
  const { clusterId, forcedFrom } = await cluster();
  if (clusterId === metadata.clusterId) {
    checkPointers(log, stored.applied);
    return { state: stored, forced: undefined };
  }
  if (forcedFrom !== metadata.clusterId || stored.applied.index !== metadata.logStart.index + entries.length + 1)
    refuse(`the state belongs to cluster ${hexId(clusterId)}, but the log to cluster ${hexId(metadata.clusterId)}`);
  return { state: stored, forced: forcedLog(metadata, clusterId, stored.applied) };
}

async function readState(state: StateReader, generation: number): Promise<StoredState> {
  const what = 'the applied point';
  const record = (await state.get(stateKey(generation, appliedSubkey))) ?? refuse(`${what} is missing`);
  const payload = openRecord(appliedSubkey, record, what);
  const applied = codec.decodeStored(codec.decodeApplied, payload, what);
  return { applied, ...codec.decodeStored(codec.decodeMark, payload, what) };
}

/** Throws if the data is too new. Call it before decoding any other record, whose encoding may have changed. */
export function checkVersion({ format, level }: StoreVersion, owner: StoreOwner): void {
  const { knownLevel = FEATURE_LEVEL, migrations = MIGRATIONS } = owner;
  if (format > newestFormat(migrations)) refuseNewer(`format ${format}`, `format ${newestFormat(migrations)}`);
  if (level > knownLevel) refuseNewer(`feature level ${level}`, `level ${knownLevel}`);
}

export function emptiedError({ memberId }: MemberIdentity): DataDirectoryError {
  const message = `the data directory belongs to member ${hexId(memberId)}, but its database is empty: its files were lost. \
${CORRUPTION_ADVICE}`;
  return new DataDirectoryError('ENGINE_EMPTIED', message);
}

function refuseNewer(found: string, newest: string): never {
  const message = `the data directory has ${found}, this release reads up to ${newest}: start the release that wrote it, \
or a newer one`;
  throw new DataDirectoryError('FORMAT_UNKNOWN', message);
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
async function checkOwner(state: StateReader, stored: LogMetadata, owner: StoreOwner): Promise<void> {
  const difference = differenceOf(stored, owner.identity);
  if (difference === undefined) return;
  const subkey = memberSubkey(stored.memberId);
  const record = await state.get(stateKey(stored.generation, subkey));
  const what = 'the record of this member';
  const { name: found, peerUrls }: Pick<MemberInfo, 'name' | 'peerUrls'> =
    record === undefined ? { name: '', peerUrls: [] } : codec.decodeRecord(codec.decodeMember, subkey, record, what);
  // A member that stopped before it published its name is stored without a name, or with its address as the name.
  const isNamed = found !== '' && !peerUrls.some((url) => url.endsWith(`://${found}`));
  if (owner.name !== undefined && (owner.name === found || !isNamed)) return;
  const message = `the data directory belongs to "${found}", ${describeIds(stored)}; this start is for \
"${owner.name ?? ''}", ${describeIds(owner.identity)}: check --data-dir and --name`;
  throw new DataDirectoryError(difference, message);
}

function checkPointers({ metadata, hardState, entries }: LogContent, { index, term }: AppliedPoint): void {
  const start = metadata.logStart;
  const last = entries.at(-1) ?? start;
  if (index < start.index) refuse(`the state is at index ${index}, but the log begins after ${start.index}`, index);
  if (index > last.index) refuse(`the state is at index ${index}, but the log ends at ${last.index}`, index);
  const appliedEntry = index === start.index ? start : entries[index - start.index - 1];
  if (appliedEntry?.term !== term) refuse(`the state is at term ${term} of index ${index}, the log is not`, index);
  const { commit, term: currentTerm } = hardState;
  if (commit > last.index) refuse(`entry ${commit} is committed, but the log ends at ${last.index}`, commit);
  if (last.term > currentTerm)
    refuse(`the log ends in term ${last.term}, but the hard state says ${currentTerm}`, last.index);
}
