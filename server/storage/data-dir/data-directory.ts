/**
 * A member's data directory on a real disk: mode 0700, the identity file, and one folder for each engine's files, so
 * that an engine never opens what another one wrote. It never deletes anything.
 */
import { constants, readFileSync } from 'node:fs';
import { access, chmod, mkdir, open, readFile, rename, stat } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { EngineError, type EngineName } from '../engine/engine.js';
import { holdsWrites } from '../engine/files/engine-files.js';
import { codeOf, ifThere, isMissing, syncDirectoryEntries } from '../files.js';
import { type IdentityFile, identityMissing, parseIdentity } from './identity.js';
import { DAMAGE_ADVICE, DataDirectoryError } from '../storage-errors.js';

export const IDENTITY_FILE = 'identity.json';
const DIRECTORY_MODE = 0o700;
const FILE_MODE = 0o600;
const GROUP_AND_OTHER = 0o077;
const ENGINES_ON_DISK = ['rocksdb', 'classic-level'] as const satisfies readonly EngineName[];
/** The file has five short fields; whatever is larger is not ours. */
const IDENTITY_BYTES_MAX = 4096;

export interface DataDirectory {
  readonly path: string;
  readonly identityFile: IdentityFile;
  engineLocation(engine: EngineName): string;
}

type ChangeMode = (path: string, mode: number) => Promise<void>;
type Ask = (path: string, mode: number) => Promise<void>;

/**
 * Makes the directory and its parents when missing. One that group or others may enter is closed to them, and refused
 * with PERMISSIONS where that is not allowed: mount points of volumes often belong to root, a folder inside one works.
 */
export async function openDataDirectory(
  directory: string,
  changeMode: ChangeMode = chmod,
  ask: Ask = access,
): Promise<DataDirectory> {
  const path = resolve(directory);
  await makeDurableDirectory(path);
  await refuseReadOnly(path, ask);
  await closeToOthers(path, changeMode);
  await refuseLostIdentity(path);
  return {
    path,
    identityFile: identityFileIn(path),
    engineLocation: (engine) => join(path, engine),
  };
}

async function makeDurableDirectory(path: string): Promise<void> {
  const firstMade = await makeDirectory(path);
  if (firstMade === undefined) return;
  // A new folder is an entry in its parent, and lost in a power cut until that one is synced.
  for (let made = path; made.length >= firstMade.length; made = dirname(made))
    await syncDirectoryEntries(dirname(made));
}

/** Answers the first folder that was missing. */
async function makeDirectory(path: string): Promise<string | undefined> {
  try {
    return await mkdir(path, { recursive: true, mode: DIRECTORY_MODE });
  } catch (error: unknown) {
    // A file, or a link to a volume that is not there.
    if (!['EEXIST', 'ENOTDIR', 'ENOENT', 'ELOOP'].includes(String(codeOf(error)))) throw error;
    const message = `${path} is no folder, and none can be made there (${String(codeOf(error))}): check --data-dir, and that its volume is \
mounted`;
    throw new DataDirectoryError('NO_FOLDER', message, { cause: error });
  }
}

/** A failed write, not a bad directory: service managers try again, and it may be writable by then. */
async function refuseReadOnly(path: string, ask: Ask): Promise<void> {
  try {
    await ask(path, constants.W_OK);
  } catch (error: unknown) {
    if (codeOf(error) !== 'EROFS') return;
    const message = `${path} is on a read-only file system: mount it writable. Linux makes one read-only when its disk fails: see dmesg`;
    throw new EngineError('IO', message, { cause: error });
  }
}

async function closeToOthers(path: string, changeMode: ChangeMode): Promise<void> {
  const { mode } = await stat(path);
  if ((mode & GROUP_AND_OTHER) === 0) return;
  try {
    await changeMode(path, DIRECTORY_MODE);
  } catch (error: unknown) {
    const found = (mode & 0o777).toString(8);
    const message = `${path} has mode ${found} and cannot be closed to group and others: give it mode 700, or name a \
folder inside it as data directory`;
    throw new DataDirectoryError('PERMISSIONS', message, { cause: error });
  }
}

/** Without its identity file a member would look like a new one, for which another engine may be chosen. */
async function refuseLostIdentity(directory: string): Promise<void> {
  if ((await readSmallFile(join(directory, IDENTITY_FILE))) !== undefined) return;
  for (const engine of ENGINES_ON_DISK) {
    if (await holdsWrites(join(directory, engine))) throw identityMissing(directory);
  }
}

/**
 * Whether a member lives there: the flags that found one then count no more. Looks and changes nothing. Where the identity file cannot be
 * read, the start that follows says so, which matters more than the flags.
 */
export function holdsMember(directory: string): boolean {
  try {
    return parseIdentity(readFileSync(join(directory, IDENTITY_FILE), 'utf8')).phase === 'ready';
  } catch (error: unknown) {
    return !isMissing(error);
  }
}

function identityFileIn(directory: string): IdentityFile {
  const path = join(directory, IDENTITY_FILE);
  return {
    read: () => readSmallFile(path),
    write: (text) => replaceFile(path, text),
  };
}

async function readSmallFile(path: string): Promise<string | undefined> {
  const size = (await ifThere(stat(path)))?.size ?? 0;
  if (size > IDENTITY_BYTES_MAX) {
    const message = `${path} has ${size} bytes, an identity file has at most ${IDENTITY_BYTES_MAX}. \
${DAMAGE_ADVICE}`;
    throw new DataDirectoryError('IDENTITY_UNREADABLE', message);
  }
  return ifThere(readFile(path, 'utf8'));
}

/** Written aside, synced, renamed, and the rename synced: a crash leaves the old content or the new one. */
async function replaceFile(path: string, text: string): Promise<void> {
  const aside = `${path}.tmp`;
  const file = await open(aside, 'w', FILE_MODE);
  try {
    await file.writeFile(text);
    await file.sync();
  } finally {
    await file.close();
  }
  await rename(aside, path);
  await syncDirectoryEntries(dirname(path));
}
