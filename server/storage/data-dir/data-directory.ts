/** A member's data directory. It has mode 0700, and holds the identity file and the store. This module deletes nothing. */
import { constants, existsSync, readFileSync } from 'node:fs';
import { access, chmod, readFile, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { replaceFile } from '../../../common/platform/replace-file.ts';
import { EngineError } from '../engine/engine.ts';
import { systemErrorCode, ifExists, makeDurableFolder, syncDirectoryEntries } from '../files.ts';
import { type IdentityFile, identityMissing, parseIdentity } from './identity.ts';
import { CORRUPTION_ADVICE, DataDirectoryError } from '../storage-errors.ts';
import { holdsStore } from './store-folders.ts';

export const IDENTITY_FILE = 'identity.json';
const DIRECTORY_MODE = 0o700;
const GROUP_AND_OTHER = 0o077;
const OTHER = 0o007;
/** A valid identity file is small, so a larger file is rejected without being read. */
export const IDENTITY_BYTES_MAX = 65_536;

export interface DataDirectory {
  readonly path: string;
  readonly identityFile: IdentityFile;
}

type ChangeMode = (path: string, mode: number) => Promise<void>;
type CheckAccess = (path: string, mode: number) => Promise<void>;

/**
 * Opens the data directory, creating it and its parents if necessary. Removes any access by group and others. Only
 * the owner can do that, so another user's directory is accepted if just its group shares it, as with `fsGroup` on
 * Kubernetes. Otherwise rejects with PERMISSIONS.
 */
export async function openDataDirectory(
  directory: string,
  changeMode: ChangeMode = chmod,
  checkAccess: CheckAccess = access,
): Promise<DataDirectory> {
  const path = resolve(directory);
  await makeDirectory(path);
  await refuseReadOnly(path, checkAccess);
  await restrictAccess(path, changeMode, checkAccess);
  await refuseLostIdentity(path);
  return { path, identityFile: identityFileIn(path) };
}

/** Returns the absolute path without symbolic links. The part of the path that does not exist yet stays as it is. */
export async function resolveLinks(path: string): Promise<string> {
  const absolute = resolve(path);
  return realpath(absolute).catch(async () => {
    const parent = dirname(absolute);
    return parent === absolute ? absolute : join(await resolveLinks(parent), basename(absolute));
  });
}

/** Returns the identity file of a directory, without the checks of `openDataDirectory`. */
export function identityFileIn(directory: string): IdentityFile {
  const path = join(directory, IDENTITY_FILE);
  return { read: () => readSmallFile(path), write: (text) => writeSmallFile(path, text) };
}

async function makeDirectory(path: string): Promise<void> {
  try {
    await makeDurableFolder(path);
  } catch (error: unknown) {
    // These codes mean that the path leads to a file, or is a symlink to a volume that is not mounted.
    if (!['EEXIST', 'ENOTDIR', 'ENOENT', 'ELOOP'].includes(String(systemErrorCode(error)))) throw error;
    const message = `${path} is not a directory and cannot be created (${String(systemErrorCode(error))}): check --data-dir, and that its volume is \
mounted`;
    throw new DataDirectoryError('NO_FOLDER', message, { cause: error });
  }
}

/** Reports a read-only file system as an I/O error, so that service managers retry the start. */
async function refuseReadOnly(path: string, checkAccess: CheckAccess): Promise<void> {
  try {
    await checkAccess(path, constants.W_OK);
  } catch (error: unknown) {
    if (systemErrorCode(error) !== 'EROFS') return;
    const message = `${path} is on a read-only file system: mount it writable. Linux remounts a file system read-only after a disk error: see dmesg`;
    throw new EngineError('IO', message, { cause: error });
  }
}

async function restrictAccess(path: string, changeMode: ChangeMode, checkAccess: CheckAccess): Promise<void> {
  const { mode, uid, gid } = await stat(path);
  try {
    await checkAccess(path, constants.R_OK | constants.X_OK);
    if ((mode & GROUP_AND_OTHER) === 0) return;
    await changeMode(path, DIRECTORY_MODE).catch((error: unknown) => {
      if ((mode & OTHER) !== 0) throw error;
      return checkAccess(path, constants.W_OK);
    });
  } catch (error: unknown) {
    // In a subdirectory, an existing member would start without its data.
    const alternative = holdsMember(path)
      ? 'give only a group of this user full access to it and its files (on Kubernetes: fsGroup with fsGroupChangePolicy: Always)'
      : 'use a subdirectory of it as the data directory';
    const message = `${path} has mode ${(mode & 0o777).toString(8)} and owner ${uid}:${gid}, and user \
${process.getuid?.()} cannot make it a private data directory: give it to this user with chown -R, or ${alternative}`;
    throw new DataDirectoryError('PERMISSIONS', message, { cause: error });
  }
}

/** Rejects a directory that has a store but no identity file. The member would otherwise start as a new one. */
async function refuseLostIdentity(directory: string): Promise<void> {
  if ((await readSmallFile(join(directory, IDENTITY_FILE))) !== undefined) return;
  if (await holdsStore(directory)) throw identityMissing(directory);
}

/**
 * Returns whether the directory holds an initialized member, in which case the bootstrap flags are ignored. An
 * unreadable identity file, or a directory that cannot be entered, counts as a member, so that startup reports that
 * error instead of using the flags or another directory.
 */
export function holdsMember(directory: string): boolean {
  try {
    const { phase } = parseIdentity(readFileSync(join(directory, IDENTITY_FILE), 'utf8'));
    return phase === 'ready' || phase === 'joining';
  } catch (error) {
    // Node.js's permission model has denied the read, and would make existsSync throw. It allows no member on disk.
    if (systemErrorCode(error) === 'ERR_ACCESS_DENIED') return false;
    return existsSync(join(directory, IDENTITY_FILE)) || (systemErrorCode(error) === 'EACCES' && existsSync(directory));
  }
}

async function readSmallFile(path: string): Promise<string | undefined> {
  const size = (await ifExists(stat(path)))?.size ?? 0;
  if (size > IDENTITY_BYTES_MAX) {
    const message = `${path} has ${size} bytes, an identity file has at most ${IDENTITY_BYTES_MAX}. \
${CORRUPTION_ADVICE}`;
    throw new DataDirectoryError('IDENTITY_UNREADABLE', message);
  }
  return ifExists(readFile(path, 'utf8'));
}

/** Replaces a file atomically and durably. */
async function writeSmallFile(path: string, text: string): Promise<void> {
  const size = Buffer.byteLength(text);
  if (size > IDENTITY_BYTES_MAX)
    throw new RangeError(`${path} would have ${size} bytes, the limit is ${IDENTITY_BYTES_MAX}`);
  await replaceFile(path, text);
  await syncDirectoryEntries(dirname(path));
}
