/** The manifest of both engines: a log of edits that says which tables there are, and from which log file on writes are replayed. */
import { WireReader } from '../../../lib/wire-reader.js';
import { damagedFile } from './corruption.js';
import { readLogRecords } from './wal-records.js';

export interface Table {
  readonly size: number;
  readonly firstKey: Buffer;
  readonly lastKey: Buffer;
}

export interface Manifest {
  /** By the number in the file's name. */
  readonly tables: ReadonlyMap<number, Table>;
  /** The first log file that is replayed, if it is there. */
  readonly firstLog: number;
  /** Every write up to this one is in a table or in a log that is replayed. */
  readonly lastWrite: number;
  /** Set if a crash left the last edit incomplete. */
  readonly tornTail: TornTail | undefined;
}

export interface TornTail {
  readonly path: string;
  /** The offset of the incomplete edit. */
  readonly at: number;
  /** The size of the file when it was read. */
  readonly size: number;
}

interface Draft {
  readonly tables: Map<number, Table>;
  firstLog: number;
  lastWrite: number | undefined;
}

/** The numbers of fields. Those from 100 on are RocksDB's. */
const field = {
  comparator: 1,
  logNumber: 2,
  nextFile: 3,
  lastSequence: 4,
  compactPointer: 5,
  deletedFile: 6,
  newFile: 7,
  previousLog: 9,
  leastLog: 10,
  newFile4: 103,
  columnFamily: 200,
  mostColumnFamilies: 203,
} as const;
/** A field with this bit in its number may be left out: its length comes first. */
const OPTIONAL = 1 << 13;
/** Ends the details of a new file. */
const LAST_DETAIL = 1;

/** Rejects with EngineError CORRUPTION. An edit that a crash has torn never took effect. */
export async function readManifest(path: string): Promise<Manifest> {
  const draft: Draft = { tables: new Map(), firstLog: 0, lastWrite: undefined };
  let tornAt: number | undefined;
  const size = await readLogRecords(path, Infinity, (record) => {
    if (record.isGap && !record.isTorn) throw damagedFile(path, tornAt ?? record.at);
    // A torn edit can leave a gap in each of its blocks. A later edit proves that it was synced, so the gap is corruption.
    if (tornAt !== undefined && (!record.isGap || record.begunAt !== undefined)) throw damagedFile(path, tornAt);
    if (record.isGap) tornAt ??= record.begunAt ?? record.at;
    else if (!takeEdit(draft, record.payload)) throw damagedFile(path, record.at);
  });
  const { tables, firstLog, lastWrite } = draft;
  if (lastWrite === undefined) throw damagedFile(path, tornAt ?? size);
  return { tables, firstLog, lastWrite, tornTail: tornAt === undefined ? undefined : { path, at: tornAt, size } };
}

function takeEdit(draft: Draft, bytes: Buffer): boolean {
  const edit = new WireReader(bytes);
  while (!edit.isAt(bytes.length)) if (!takeField(draft, edit)) return false;
  return true;
}

/** False for a field that no known release writes, and where the edit ends too early. */
function takeField(draft: Draft, edit: WireReader): boolean {
  const number = edit.varint();
  switch (number) {
    case field.comparator:
      edit.bytes();
      return true;
    case field.logNumber:
      draft.firstLog = edit.varint();
      return true;
    case field.lastSequence:
      draft.lastWrite = edit.varint();
      return true;
    case field.compactPointer:
      edit.varint();
      edit.bytes();
      return true;
    case field.deletedFile:
      edit.varint();
      draft.tables.delete(edit.varint());
      return true;
    case field.newFile:
    case field.newFile4:
      takeNewFile(draft, edit, number === field.newFile4);
      return true;
    case field.nextFile:
    case field.previousLog:
    case field.leastLog:
    case field.columnFamily:
    case field.mostColumnFamilies:
      edit.varint();
      return true;
    default:
      if ((number & OPTIONAL) === 0) return false;
      edit.bytes();
      return true;
  }
}

function takeNewFile({ tables }: Draft, edit: WireReader, hasDetails: boolean): void {
  edit.varint(); // Its level.
  const number = edit.varint();
  tables.set(number, { size: edit.varint(), firstKey: keyOf(edit.bytes()), lastKey: keyOf(edit.bytes()) });
  if (!hasDetails) return;
  edit.varint(); // Its first write.
  edit.varint(); // Its last write.
  while (edit.varint() > LAST_DETAIL) edit.bytes();
}

/** A copy, for the edit is gone with the next one. `stored`: the key, and the operation that wrote it in eight bytes. */
function keyOf(stored: Buffer): Buffer {
  return Buffer.from(stored.subarray(0, -8));
}
