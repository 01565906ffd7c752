/** Checks whether the directory, the lock file and the manifest at an open engine's path are still that engine's own. */
import { join } from 'node:path';
import type { EngineFolder, FolderNames } from './engine-folder.ts';
import { HeldPath } from './held-path.ts';
import type { SyncMark } from './sync-mark.ts';

/** RocksDB starts a new manifest at this size. Otherwise the engines start one only when they open a store. */
const MANIFEST_BYTES_MAX = 1024 ** 3;

export class HeldStore {
  readonly #folder: EngineFolder;
  readonly #mark: SyncMark;
  #directory: HeldPath | undefined;
  /** Closing any descriptor of the lock file releases the engine's lock, so no other code may open that file. */
  #lock: HeldPath | undefined;
  #manifest: { readonly number: number; readonly file: HeldPath } | undefined;

  constructor(folder: EngineFolder, mark: SyncMark) {
    this.#folder = folder;
    this.#mark = mark;
  }

  /** Call it when the engine has just been opened. */
  open(): void {
    this.#directory = new HeldPath(this.#folder.path);
    this.#lock = tryToHold(join(this.#folder.path, 'LOCK'));
    this.#holdCurrentManifest();
  }

  /** An engine that could not be closed must keep its lock. */
  close(isEngineClosed: boolean): void {
    this.#directory?.close();
    this.#manifest?.file.close();
    if (isEngineClosed) this.#lock?.close();
    this.#directory = undefined;
    this.#lock = undefined;
    this.#manifest = undefined;
  }

  /** Whether the engine's path now leads to another directory, or to the files of another engine. */
  get isReplaced(): boolean {
    return this.#directory?.find() === 'replaced' || this.#mark.isReplaced();
  }

  /** Whether the lock file was deleted or replaced, so that it no longer keeps other processes out. */
  get hasLostLock(): boolean {
    return typeof this.#lock?.find() === 'string';
  }

  /** Whether a listing of the directory gives a reason to call `isOpenedElsewhere`, which costs a read. */
  hasNewerManifest({ manifests }: FolderNames): boolean {
    const own = this.#manifest;
    return own !== undefined && manifests.keys().some((number) => number > own.number);
  }

  /** Whether another process has opened the store since this engine did. */
  isOpenedElsewhere(): boolean {
    const own = this.#manifest;
    if (own === undefined || (this.#folder.currentManifestSync()?.number ?? 0) <= own.number) return false;
    if (own.file.size < MANIFEST_BYTES_MAX || this.hasLostLock) return true;
    this.#holdCurrentManifest();
    return false;
  }

  /** Returns the manifest if it, the lock file and the directory are all the engine's own. */
  ownManifest(): HeldPath | undefined {
    if (this.isReplaced || this.hasLostLock || this.isOpenedElsewhere()) return undefined;
    const file = this.#manifest?.file;
    return typeof file?.find() === 'object' ? file : undefined;
  }

  #holdCurrentManifest(): void {
    const current = this.#folder.currentManifestSync();
    const file = current && tryToHold(current.path);
    if (current === undefined || file === undefined) return;
    this.#manifest?.file.close();
    this.#manifest = { number: current.number, file };
  }
}

/** On Windows, the engine's handle can exclude all others. It then also prevents the deletion of the file. */
function tryToHold(path: string): HeldPath | undefined {
  try {
    return new HeldPath(path);
  } catch {
    return undefined;
  }
}
