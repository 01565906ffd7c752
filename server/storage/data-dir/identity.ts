/**
 * The identity file: a few lines of JSON beside the engine that say whose data directory this is and which engine made
 * it. An engine whose log files are gone opens without complaint and empty; only this file knows that it is no new
 * member. Never read for anything else.
 */
import type { NodeId } from '../../raft/types.js';
import type { EngineName } from '../engine/engine.js';
import { type Founders, isDated } from './bootstrap-disks.js';
import { DAMAGE_ADVICE, DataDirectoryError } from '../storage-errors.js';

/** Of this file. The database has a format of its own: formats.ts. */
const IDENTITY_FORMAT = 1;

export interface MemberIdentity {
  readonly clusterId: bigint;
  readonly memberId: NodeId;
}

export interface StoredIdentity extends MemberIdentity {
  readonly engine: EngineName;
  /**
   * `founding`: other members know this disk by its name, and it holds nothing else. `creating` until the first state is durable in
   * the engine. No promise was made from this directory before `ready`. `restoring`: part of a backup is there, and no member may start
   * from it.
   */
  readonly phase: 'founding' | 'creating' | 'restoring' | 'ready';
  /** Empty: the member founded its cluster alone, joined one, or comes from a release that did not ask. */
  readonly founders: Founders;
  /** The member was made the only one of its cluster by an option that has not been taken away since. */
  readonly isAlone: boolean;
}

/** Where the identity is kept. Memory and the file system stand behind it. */
export interface IdentityFile {
  /** Undefined when there is none. */
  read(): Promise<string | undefined>;
  /** Replaces the whole text. Resolves when it survives a power cut; a crash leaves the old text or the new one. */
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

export async function writeIdentity(file: IdentityFile, identity: StoredIdentity): Promise<void> {
  const { clusterId, memberId, engine, phase, founders, isAlone } = identity;
  const content = {
    formatVersion: IDENTITY_FORMAT,
    clusterId: hexId(clusterId),
    memberId: hexId(memberId),
    engine,
    phase,
    ...(isAlone && { isAlone }),
    ...(founders.size > 0 && {
      [foundersField(founders)]: Object.fromEntries([...founders].map(([id, disk]) => [hexId(id), disk])),
    }),
  };
  await file.write(`${JSON.stringify(content, undefined, 2)}\n`);
}

/**
 * A release that does not know dated disks would found its cluster at revision 1, and the others would not. It finds no name here, and
 * gives the disk a new one, which tells them.
 */
function foundersField(founders: Founders): 'founders' | 'datedFounders' {
  return [...founders.values()].every(isDated) ? 'datedFounders' : 'founders';
}

/** As etcdctl prints ids. */
export function hexId(id: bigint): string {
  return id.toString(16);
}

/** Throws DataDirectoryError. */
export function parseIdentity(text: string): StoredIdentity {
  const fields = parseObject(text);
  const found = fields['formatVersion'];
  if (typeof found !== 'number') throw unreadable('formatVersion is not a number');
  if (found !== IDENTITY_FORMAT) {
    const message = `identity.json of the data directory has format version ${found}, this release reads ${IDENTITY_FORMAT} only`;
    throw new DataDirectoryError('FORMAT_UNKNOWN', message);
  }
  return {
    clusterId: parseId(fields, 'clusterId'),
    memberId: parseId(fields, 'memberId'),
    engine: parseChoice(fields, 'engine', ['rocksdb', 'classic-level', 'memory']),
    phase: parseChoice(fields, 'phase', ['founding', 'creating', 'restoring', 'ready']),
    isAlone: fields['isAlone'] === true,
    founders: parseFounders(fields['datedFounders'] ?? fields['founders'] ?? {}),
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

function parseFounders(value: unknown): Founders {
  if (typeof value !== 'object' || value === null) throw unreadable('founders is not an object');
  const disks = Object.entries(value).map(([id, disk]) => {
    const isDisk = /^[0-9a-f]{1,16}$/.test(id) && typeof disk === 'string';
    if (!isDisk) throw unreadable(`founders holds ${JSON.stringify(id)}`);
    return [BigInt(`0x${id}`), disk] as const;
  });
  return new Map(disks);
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
  const message = `identity.json in the data directory cannot be read: ${reason}. ${DAMAGE_ADVICE}`;
  return new DataDirectoryError('IDENTITY_UNREADABLE', message, options);
}

/** A member that took part of a backup for all of it would serve it. */
export function checkRestored(identity: StoredIdentity | undefined): void {
  if (identity?.phase !== 'restoring') return;
  const message =
    'a backup was to be restored into the data directory, and that did not end well: restore it again, or empty the directory';
  throw new DataDirectoryError('RESTORE_UNFINISHED', message);
}

/** `place`: where the data is. */
export function identityMissing(place: string): DataDirectoryError {
  const message = `${place} holds the data of a member, but identity.json is missing. ${DAMAGE_ADVICE}`;
  return new DataDirectoryError('IDENTITY_MISSING', message);
}
