/** Reads and verifies the log without changing a file. It accepts only files that look like the result of a crash. */
import { crc32 } from 'node:zlib';
import type { Entry, HardState, LogIndex } from '../../raft/types.ts';
import { decodeStored } from '../codec/codec.ts';
import { refuse } from '../storage-errors.ts';
import type { LogFolder } from './log-folder.ts';
import { decodeLogMark, type LogMark, MARK_NAME } from './log-mark.ts';
import { type Checkpoint, decodeLogRecord, type LogMetadata, type LogRecord } from './log-record.ts';
import { type ScannedSegment, scanSegment, type SegmentHeader, segmentName, segmentNumber } from './segment-format.ts';

export interface LogContent {
  readonly metadata: LogMetadata;
  readonly hardState: HardState;
  /** The entries after `metadata.logStart`. */
  readonly entries: readonly Entry[];
}

export interface StoredLog extends LogContent {
  /** The segments and the write position, which `SegmentLog.open` needs to append. */
  readonly files: LogFiles;
}

export interface LogFiles {
  readonly sequence: number;
  readonly hasMark: boolean;
  /** The segments before the active one that the log needs, oldest first. */
  readonly full: readonly UsedSegment[];
  /** The segment with the last record. */
  readonly active: UsedSegment;
  /** The segment after the active one, if it exists and no write has touched it. */
  readonly spare: SegmentHeader | undefined;
  /** The last record and zeros up to the end of the active segment. `SegmentLog.open` writes these bytes again. */
  readonly tail: { readonly at: number; readonly bytes: Buffer };
}

export interface UsedSegment extends SegmentHeader {
  /** The highest index of an entry in the segment, or 0 if it has none. */
  readonly highestIndex: LogIndex;
  /** The offset after the last record. */
  readonly end: number;
  /** The CRC of the file up to `end`. */
  readonly crc: number;
}

interface ReadSegment extends ScannedSegment {
  readonly path: string;
  readonly content: Buffer;
  readonly records: readonly LogRecord[];
}

/** Returns whether another process has appended to the log since `readLog` returned `stored`. */
export async function hasGrown(folder: LogFolder, { files }: StoredLog): Promise<boolean> {
  return files.hasMark && (decodeLogMark(await folder.read(MARK_NAME))?.sequence ?? 0) > files.sequence;
}

export async function holdsLog(folder: LogFolder): Promise<boolean> {
  return (await folder.list()).some((name) => segmentNumber(name) !== undefined);
}

/**
 * Rejects with StorageCorruptionError if an acknowledged record is corrupt or missing. The exception is a loss of the last
 * records while the sync mark is stale or missing, which looks like an interrupted write.
 */
export async function readLog(folder: LogFolder): Promise<StoredLog> {
  const names = await folder.list();
  const mark = names.includes(MARK_NAME) ? decodeLogMark(await folder.read(MARK_NAME)) : undefined;
  const { full, active, spare, checkpoint } = await readSegments(folder, names);
  const used = [...full, active];
  checkOrder(spare === undefined ? used : [...used, spare]);
  const records = used.flatMap((segment) => segment.records);
  const last = records.at(-1) ?? refuse(`${active.path} has no records`);
  if (mark !== undefined) checkMark(folder, mark, active, last);
  const { metadata } = checkpoint;
  const { content, lastFrameAt, end, bytes } = active;
  const tail = { at: lastFrameAt, bytes: Buffer.concat([content.subarray(lastFrameAt, end)], bytes - lastFrameAt) };
  return {
    metadata,
    hardState: { ...last.hardState, commit: Math.max(last.hardState.commit, mark?.commit ?? 0) },
    entries: replay(records, metadata.logStart.index, last.lastIndex),
    files: {
      sequence: last.sequence,
      hasMark: mark !== undefined,
      full: full.map(usedSegment),
      active: usedSegment(active),
      spare: spare?.isTorn === false ? usedSegment(spare) : undefined,
      tail,
    },
  };
}

interface Segments {
  readonly full: readonly ReadSegment[];
  readonly active: ReadSegment;
  /** The newest segment, if it has no record yet. */
  readonly spare: ReadSegment | undefined;
  readonly checkpoint: Checkpoint;
}

/** Reads the active segment first, because its last checkpoint has `firstSegment`. Older files are left from a trim. */
async function readSegments(folder: LogFolder, names: readonly string[]): Promise<Segments> {
  const read = async (number: number): Promise<ReadSegment> => {
    const name = segmentName(number);
    const path = `${folder.path}/${name}`;
    if (!names.includes(name)) refuse(`${path} is missing`);
    const content = await folder.read(name);
    const scanned = scanSegment(path, content);
    if (scanned.number !== number) refuse(`${path} is corrupt: it has the content of ${segmentName(scanned.number)}`);
    const records = scanned.payloads.map((payload) => decodeStored(decodeLogRecord, payload, `a record of ${path}`));
    return { ...scanned, path, content, records };
  };
  const highest = names.reduce((most, name) => Math.max(most, segmentNumber(name) ?? 0), 0);
  if (highest === 0) refuse(`${folder.path} has no segment of the log`);
  const newest = await read(highest);
  const spare = newest.records.length === 0 && highest > 1 ? newest : undefined;
  const active = spare === undefined ? newest : await read(highest - 1);
  const checkpoint = active.records.findLast((record) => record.checkpoint !== undefined)?.checkpoint;
  if (checkpoint === undefined) refuse(`${active.path} is corrupt: its records are missing`);
  const full: ReadSegment[] = [];
  for (let number = checkpoint.firstSegment; number < active.number; number += 1) full.push(await read(number));
  return { full, active, spare, checkpoint };
}

/** Throws unless the segments belong to one log, their records have no gap, and only the last write is torn. */
function checkOrder(segments: readonly ReadSegment[]): void {
  for (const [place, segment] of segments.entries()) {
    const next = segments[place + 1];
    if (next === undefined) return;
    if (next.logId !== segment.logId) refuse(`${segment.path} and ${next.path} belong to different logs`);
    const [last, following] = [segment.records.at(-1), next.records[0]];
    const hasGap = following !== undefined && last?.sequence !== following.sequence - 1;
    const isNextWritten = following !== undefined || next.isTorn;
    if (hasGap || (segment.isTorn && isNextWritten))
      refuse(`${segment.path} is corrupt: its records from byte ${segment.end} on are damaged or missing`);
  }
}

function checkMark(folder: LogFolder, mark: LogMark, active: ReadSegment, last: LogRecord): void {
  if (mark.logId !== active.logId) refuse(`${folder.path}/${MARK_NAME} and ${active.path} belong to different logs`);
  if (mark.sequence > last.sequence) {
    const found = `the log ends with record ${last.sequence}, at byte ${active.end} of ${active.path}`;
    refuse(`${found}, but ${mark.sequence} records were synced`, last.lastIndex + 1);
  }
}

/** Returns the entries after `startIndex` that remain once each record has replaced or discarded earlier ones. */
function replay(records: readonly LogRecord[], startIndex: LogIndex, lastIndex: LogIndex): readonly Entry[] {
  const entries: Entry[] = [];
  for (const record of records) {
    const firstReplaced = record.entries[0]?.index ?? record.lastIndex + 1;
    while ((entries.at(-1)?.index ?? -1) >= firstReplaced) entries.pop();
    for (const entry of record.entries) if (entry.index > startIndex) entries.push(entry);
  }
  for (let index = startIndex + 1; index <= lastIndex; index += 1)
    if (entries[index - startIndex - 1]?.index !== index) refuse(`log entry ${index} is missing`, index);
  return entries;
}

function usedSegment({ logId, number, bytes, records, content, end }: ReadSegment): UsedSegment {
  const highestIndex = records.reduce((most, { entries }) => Math.max(most, entries.at(-1)?.index ?? 0), 0);
  return { logId, number, bytes, highestIndex, end, crc: crc32(content.subarray(0, end)) };
}
