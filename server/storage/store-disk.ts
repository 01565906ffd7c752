/** The two parts of a member's store: the log's folder and the engine, which holds the state. */
import { randomBytes } from 'node:crypto';
import type { Engine } from './engine/engine.ts';
import type { LogFolder } from './log/log-folder.ts';
import type { LogContent } from './log/read-log.ts';
import { createLog, type SegmentSizes } from './log/segment-log.ts';

export interface StoreDisk {
  /** An unopened engine. Its lock also protects the log. */
  readonly engine: Engine;
  readonly logFolder: LogFolder;
  /** Default: the sizes for a real disk. */
  readonly segmentSizes?: SegmentSizes;
  /** The ID of a new log. Default: a random number. */
  readonly logId?: bigint;
}

/** Replaces the disk's log with one that has no entries. The state at its start must already be durable. */
export function startLog(disk: StoreDisk, { metadata, hardState }: Omit<LogContent, 'entries'>): Promise<void> {
  const { logFolder, segmentSizes, logId = randomBytes(8).readBigUInt64BE() } = disk;
  return createLog(logFolder, { logId, metadata, hardState }, segmentSizes);
}
