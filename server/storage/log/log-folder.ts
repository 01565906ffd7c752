/** The file operations of the log. Tests replace them with a disk that loses what a power failure may lose. */

/** A folder that only the log uses. A created, renamed or removed name may be lost until `sync` has resolved. */
export interface LogFolder {
  /** The folder's path, for error messages. */
  readonly path: string;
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
}

/** An existing file whose writes are durable when they resolve. */
export interface SyncedFile {
  /** A crash before the write resolves leaves each of its sectors either old or new. */
  write(bytes: Buffer, position: number): Promise<void>;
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
