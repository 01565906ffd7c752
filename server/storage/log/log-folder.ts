/** The file operations of the log. Tests replace them with a disk that loses what a power failure may lose. */

/** A folder that only the log uses. A created, renamed or removed name may be lost until `sync` has resolved. */
export interface LogFolder {
  /** The folder's path, for error messages. */
  readonly path: string;
  /** Creates the folder durably, if it is missing. */
  create?(): Promise<void>;
  list(): Promise<readonly string[]>;
  read(name: string): Promise<Buffer>;
  /** Creates or replaces a file, and syncs its content. */
  write(name: string, content: Buffer): Promise<void>;
  /** Replaces `to` atomically if it exists. */
  rename(from: string, to: string): Promise<void>;
  /** Does nothing if the file is missing. */
  remove(name: string): Promise<void>;
  sync(): Promise<void>;
  openSynced(name: string): Promise<SyncedFile>;
  openCached(name: string): Promise<CachedFile>;
  /**
   * Describes a file that is missing or does not have `bytes` bytes. Rejects if the file or the folder is not writable, and
   * with CORRUPTION if the folder was deleted or replaced. Only a folder that other programs can change has this method.
   */
  findDamage?(name: string, bytes: number): Promise<string | undefined>;
}

/** An existing file whose writes are durable when they resolve. */
export interface SyncedFile {
  /** A crash before the write resolves leaves each of its sectors either old or new. */
  write(bytes: Buffer, position: number): Promise<void>;
  /** Returns whether another program has deleted, replaced or truncated the file. Writes succeed nevertheless. */
  isLost?(): boolean;
  close(): Promise<void>;
}

/** An existing file of one sector. Until `sync`, its writes survive the end of the process but maybe not a power failure. */
export interface CachedFile {
  write(content: Buffer): Promise<void>;
  /** Saves the trip through the thread pool, but blocks on a stalled disk. Call it only right after a successful sync. */
  writeNow(content: Buffer): void;
  sync(): Promise<void>;
  close(): Promise<void>;
}
