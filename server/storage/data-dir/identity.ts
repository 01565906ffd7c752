/**
 * The identity file, identity.json, records which member owns the data directory. A store that has lost all of its files
 * looks like a new one. Only this file shows that such a member is not new.
 */
import { assert } from '../../../common/assert.ts';
import { SerialQueue } from '../../lib/serial-queue.ts';
import type { NodeId } from '../../raft/types.ts';
import { type BootstrapDisks, isDated } from './bootstrap-disks.ts';
import { CORRUPTION_ADVICE, DataDirectoryError } from '../storage-errors.ts';

/**
 * The format version of the identity file, and of the directory's layout. Releases up to 0.11.0 wrote 1 to 5, and refuse
 * this one. The store's records are versioned separately, in formats.ts.
 */
const IDENTITY_FORMAT = 6;
const FORCED_FROM_MAX = 16;

/** The engines of releases up to 0.11.0, which kept the whole store in a folder of that name. */
export const OLD_ENGINES = ['rocksdb', 'classic-level'] as const;
export type OldEngine = (typeof OLD_ENGINES)[number];

export interface MemberIdentity {
  readonly clusterId: bigint;
  readonly memberId: NodeId;
}

/** Distinguishes a restore ID from a disk ID. */
export const RESTORE_ID_PREFIX = 'restore-';

export function isRestoreId(id: string): boolean {
  return id.startsWith(RESTORE_ID_PREFIX);
}

export interface NamedPeer {
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/** The member and its peers as the restore's flags named them. The first start may lack these flags. */
export interface PendingRestore extends NamedPeer {
  /** Identifies the backup's content, the revision bump and the names of the initial members. */
  readonly restoreId: string;
  /** The other initial members, which may have restored the backup too. */
  readonly others: readonly NamedPeer[];
  /**
   * The members that must respond before this member founds the cluster.
   * - `majority`: a majority of the named members. The other values need `--wait-for-majority=false`.
   * - `earlier`: those whose names sort before this member's, unless they refuse connections.
   * - `none`: the restore had `--peer-service`, or named no other member.
   */
  readonly waitsFor: 'majority' | 'earlier' | 'none';
  readonly isImport: boolean;
  readonly vote?: FounderVote | undefined;
}

/** The restored member that this member has chosen to found the cluster, and the ID that its cluster gets. */
export interface FounderVote {
  readonly name: string;
  readonly clusterId: bigint;
}

/** Marks a cluster that one member has founded, while another cluster may still exist among its intended members. */
export interface ClusterGuard {
  readonly origin: 'restore' | 'bootstrap';
  /** The cluster is provisional until a majority of these members has joined. Empty if only the founder was named. */
  readonly members: readonly NamedPeer[];
  /** Set once this member has found another cluster. It then stays stopped. */
  readonly conflict?: ClusterConflict | undefined;
}

/** Another cluster, and the peer URLs of the member at which it was found. */
export interface ClusterConflict {
  readonly clusterId: bigint;
  readonly peerUrls: readonly string[];
}

const LOG_FAULTS = ['otherHistory', 'lostEntries'] as const;
export type LogFault = (typeof LOG_FAULTS)[number];

export interface StoredIdentity extends MemberIdentity {
  /** Set if the store is still in the folder of this engine. Such an identity is never written. */
  readonly oldEngine?: OldEngine | undefined;
  /** Set from the conversion of the store until the folder of this engine is deleted. */
  readonly convertedFrom?: OldEngine | undefined;
  /**
   * How far the directory is initialized. The member casts no vote and acknowledges no write before `ready`.
   * - `founding`: peers know this disk's ID, and the directory holds nothing else.
   * - `creating`: the initial state may not be durable yet.
   * - `restoring`: the directory holds part of a backup, and no member may start from it.
   * - `joining`: a restore ran here, but another member founded the cluster. The store's files are void.
   */
  readonly phase: 'founding' | 'creating' | 'restoring' | 'joining' | 'ready';
  /** Set from a restore until this member has founded or joined the new cluster. */
  readonly pendingRestore?: PendingRestore | undefined;
  readonly guard?: ClusterGuard | undefined;
  /**
   * The random disk IDs of the members that bootstrapped the cluster together. Empty if this member bootstrapped alone,
   * joined later, or was created by a release without disk IDs. After a restore, every
   * restored member keeps the restore ID here, so that the remaining ones can join through any of them.
   */
  readonly bootstrapDisks: BootstrapDisks;
  /** Whether `--force-new-cluster` made this the only member, and the flag has been set at every start since. */
  readonly isAlone: boolean;
  /** Set once this member has learned that it was removed from its cluster. */
  readonly isRemoved?: boolean;
  /** Set once a leader has shown that this member's log is wrong. The member then stays stopped. */
  readonly logFault?: LogFault | undefined;
  /** The clusters whose other members this member has removed with `--force-new-cluster`, oldest first. */
  readonly forcedFrom?: readonly bigint[];
}

/** Returns the identity of a member that bootstraps or joins a cluster, and has no store yet. */
export function foundingIdentity(
  { clusterId, memberId }: MemberIdentity,
  bootstrapDisks: BootstrapDisks,
  guard?: ClusterGuard,
): StoredIdentity {
  return { clusterId, memberId, phase: 'founding', bootstrapDisks, isAlone: false, guard };
}

/** Returns the identity after `--force-new-cluster` has made the member the only one of the cluster `clusterId`. */
export function forcedIdentity(identity: StoredIdentity, clusterId: bigint): StoredIdentity {
  const forcedFrom = [...(identity.forcedFrom ?? []), identity.clusterId].slice(-FORCED_FROM_MAX);
  return { ...identity, clusterId, forcedFrom, isAlone: true, isRemoved: false, logFault: undefined };
}

/** The storage of identity.json: a real file, or memory. */
export interface IdentityFile {
  /** Resolves with undefined if the file does not exist. */
  read(): Promise<string | undefined>;
  /** Replaces the content atomically, and resolves when the new content is durable. */
  write(text: string): Promise<void>;
}

export class MemoryIdentityFile implements IdentityFile {
  #text: string | undefined;

  constructor(text?: string) {
    this.#text = text;
  }

  async read(): Promise<string | undefined> {
    return this.#text;
  }

  async write(text: string): Promise<void> {
    this.#text = text;
  }
}

export async function readIdentity(file: IdentityFile): Promise<StoredIdentity | undefined> {
  const text = await file.read();
  return text === undefined ? undefined : parseIdentity(text);
}

const updateQueues = new WeakMap<IdentityFile, SerialQueue>();

/** Changes fields of the stored identity, if there is one. Concurrent updates of a file run in order, so none is lost. */
export function updateIdentity(file: IdentityFile, changes: Partial<StoredIdentity>): Promise<void> {
  return updateQueues.getOrInsert(file, new SerialQueue()).run(async () => {
    const identity = await readIdentity(file);
    if (identity === undefined) return;
    const isChanged = Object.entries(changes).some(([name, value]) => Reflect.get(identity, name) !== value);
    if (isChanged) await writeIdentity(file, { ...identity, ...changes });
  });
}

export async function writeIdentity(file: IdentityFile, identity: StoredIdentity): Promise<void> {
  assert(identity.oldEngine === undefined, 'the new format would hide a store that is not converted');
  const { clusterId, memberId, phase, bootstrapDisks, isAlone, isRemoved, pendingRestore, guard } = identity;
  const content = {
    formatVersion: IDENTITY_FORMAT,
    clusterId,
    memberId,
    phase,
    convertedFrom: identity.convertedFrom,
    pendingRestore,
    guard,
    ...(isAlone && { isAlone }),
    ...(isRemoved === true && { isRemoved }),
    logFault: identity.logFault,
    forcedFrom: identity.forcedFrom?.map(hexId),
    ...(bootstrapDisks.size > 0 && {
      [bootstrapDisksField(bootstrapDisks)]: Object.fromEntries(
        [...bootstrapDisks].map(([id, disk]) => [hexId(id), disk]),
      ),
    }),
  };
  const withHexIds = (_: string, value: unknown): unknown => (typeof value === 'bigint' ? hexId(value) : value);
  await file.write(`${JSON.stringify(content, withHexIds, 2)}\n`);
}

/** Returns the identity.json field for the disk IDs of the initial members: `datedFounders` if all contain a timestamp. */
function bootstrapDisksField(bootstrapDisks: BootstrapDisks): 'founders' | 'datedFounders' {
  return [...bootstrapDisks.values()].every(isDated) ? 'datedFounders' : 'founders';
}

/** Formats a member or cluster ID in hexadecimal, as etcdctl does. */
export function hexId(id: bigint): string {
  return id.toString(16);
}

/** Throws DataDirectoryError if the text is invalid or has an unknown format version. */
export function parseIdentity(text: string): StoredIdentity {
  const fields = parseObject(text);
  const found = fields['formatVersion'];
  if (typeof found !== 'number') throw unreadable('formatVersion is not a number');
  if (!Number.isInteger(found) || found < 1 || found > IDENTITY_FORMAT) {
    const message = `identity.json of the data directory has format version ${found}, this release reads 1 to ${IDENTITY_FORMAT} only`;
    throw new DataDirectoryError('FORMAT_UNKNOWN', message);
  }
  const phase = parseChoice(fields, 'phase', ['founding', 'creating', 'restoring', 'joining', 'ready']);
  const { pendingRestore: pending, forcedFrom } = fields;
  return {
    clusterId: parseId(fields, 'clusterId'),
    memberId: parseId(fields, 'memberId'),
    ...(found < IDENTITY_FORMAT && { oldEngine: parseChoice(fields, 'engine', OLD_ENGINES) }),
    ...(fields['convertedFrom'] !== undefined && { convertedFrom: parseChoice(fields, 'convertedFrom', OLD_ENGINES) }),
    phase,
    ...((phase === 'joining' || pending !== undefined) && { pendingRestore: parsePendingRestore(pending) }),
    ...(fields['guard'] !== undefined && { guard: parseGuard(Object(fields['guard'])) }),
    isAlone: fields['isAlone'] === true,
    ...(fields['isRemoved'] === true && { isRemoved: true }),
    ...(fields['logFault'] !== undefined && { logFault: parseChoice(fields, 'logFault', LOG_FAULTS) }),
    ...(Array.isArray(forcedFrom) && {
      forcedFrom: forcedFrom.map((id: unknown) => parseId({ forcedFrom: id }, 'forcedFrom')),
    }),
    bootstrapDisks: parseBootstrapDisks(fields['datedFounders'] ?? fields['founders'] ?? {}),
  };
}

function parseObject(text: string): Readonly<Record<string, unknown>> {
  let content: unknown;
  try {
    content = JSON.parse(text);
  } catch (error: unknown) {
    throw unreadable('it is not JSON', { cause: error });
  }
  if (typeof content !== 'object' || content === null) throw unreadable('it is not an object');
  return Object.fromEntries(Object.entries(content));
}

function parseId(fields: Readonly<Record<string, unknown>>, name: string): bigint {
  const value = fields[name];
  if (typeof value !== 'string' || !/^[0-9a-f]{1,16}$/.test(value)) throw unreadable(`${name} is not a hexadecimal id`);
  return BigInt(`0x${value}`);
}

function parseBootstrapDisks(value: unknown): BootstrapDisks {
  if (typeof value !== 'object' || value === null) throw unreadable('founders is not an object');
  const disks = Object.entries(value).map(([id, disk]) => {
    const isDisk = /^[0-9a-f]{1,16}$/.test(id) && typeof disk === 'string';
    if (!isDisk) throw unreadable(`founders holds ${JSON.stringify(id)}`);
    return [BigInt(`0x${id}`), disk] as const;
  });
  return new Map(disks);
}

function parsePendingRestore(value: unknown): PendingRestore {
  const { restoreId, others, waitsFor = 'earlier', isImport, vote }: Readonly<Record<string, unknown>> = Object(value);
  if (typeof restoreId !== 'string' || !Array.isArray(others)) throw unreadable('pendingRestore is incomplete');
  return {
    ...parseNamedPeer(value),
    restoreId,
    others: others.map(parseNamedPeer),
    waitsFor: parseChoice({ waitsFor }, 'waitsFor', ['majority', 'earlier', 'none']),
    isImport: isImport === true,
    ...(vote !== undefined && { vote: parseVote(Object(vote)) }),
  };
}

function parseVote(fields: Readonly<Record<string, unknown>>): FounderVote {
  return { name: String(fields['name']), clusterId: parseId(fields, 'clusterId') };
}

function parseGuard(fields: Readonly<Record<string, unknown>>): ClusterGuard {
  const { members, conflict } = fields;
  if (!Array.isArray(members)) throw unreadable('guard lacks its members');
  return {
    origin: parseChoice(fields, 'origin', ['restore', 'bootstrap']),
    members: members.map(parseNamedPeer),
    ...(conflict !== undefined && { conflict: parseConflict(Object(conflict)) }),
  };
}

function parseConflict(fields: Readonly<Record<string, unknown>>): ClusterConflict {
  const { peerUrls } = fields;
  if (!Array.isArray(peerUrls)) throw unreadable('conflict lacks its peerUrls');
  return { clusterId: parseId(fields, 'clusterId'), peerUrls: peerUrls.map(String) };
}

function parseNamedPeer(value: unknown): NamedPeer {
  const { name, peerUrls }: Readonly<Record<string, unknown>> = Object(value);
  if (typeof name !== 'string' || !Array.isArray(peerUrls)) throw unreadable('a member lacks its name or peerUrls');
  return { name, peerUrls: peerUrls.map(String) };
}

function parseChoice<T extends string>(
  fields: Readonly<Record<string, unknown>>,
  name: string,
  choices: readonly T[],
): T {
  const choice = choices.find((candidate) => candidate === fields[name]);
  if (choice === undefined) throw unreadable(`${name} is not one of ${choices.join(', ')}`);
  return choice;
}

function unreadable(reason: string, options?: ErrorOptions): DataDirectoryError {
  const message = `identity.json in the data directory cannot be read: ${reason}. ${CORRUPTION_ADVICE}`;
  return new DataDirectoryError('IDENTITY_UNREADABLE', message, options);
}

/** Throws if a restore was interrupted. Otherwise the member would serve part of a backup as if it were complete. */
export function checkRestored(identity: StoredIdentity | undefined): void {
  if (identity?.phase !== 'restoring') return;
  const message = 'a restore into the data directory did not finish: restore the backup again, or empty the directory';
  throw new DataDirectoryError('RESTORE_UNFINISHED', message);
}

/** Returns the error for member data without an identity file. `place` names where the data was found. */
export function identityMissing(place: string): DataDirectoryError {
  const message = `${place} holds the data of a member, but identity.json is missing. ${CORRUPTION_ADVICE}`;
  return new DataDirectoryError('IDENTITY_MISSING', message);
}
