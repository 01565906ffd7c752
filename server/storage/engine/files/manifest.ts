/** Parses an engine's MANIFEST: a log of edits that lists the table files and the first WAL to replay. */
import { WireReader } from '../../../lib/wire-reader.ts';
import { corruptFile } from './corruption.ts';
import { readWalRecords } from './wal-records.ts';

export interface Table {
  readonly size: number;
  readonly firstKey: Buffer;
  readonly lastKey: Buffer;
}

export interface Manifest {
  /** The live tables, by file number. */
  readonly tables: ReadonlyMap<number, Table>;
  /** The number of the first WAL file to replay. That file may not exist. */
  readonly firstWal: number;
  /** Every operation up to this sequence number is in a table or in a WAL file that is replayed. */
  readonly lastSequence: number;
  readonly path: string;
  /** The size of the file when it was read. */
  readonly size: number;
  /** The offset of the last record (version edit), if a crash left that record incomplete. */
  readonly tornAt: number | undefined;
}

interface Draft {
  readonly tables: Map<number, Table>;
  firstWal: number;
  lastSequence: number | undefined;
}

/** The field tags of a VersionEdit. Only RocksDB uses those from 100 on. */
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
  atomicGroup: 300,
} as const;
/** A tag with this bit set marks a length-prefixed field that is safe to skip. */
const OPTIONAL = 1 << 13;
/** The tag that terminates the custom fields of RocksDB's new-file record. */
const LAST_DETAIL = 1;

/** Reads a manifest, ignoring a torn last edit, which never took effect. Rejects with EngineError CORRUPTION. */
export async function readManifest(path: string): Promise<Manifest> {
  const draft: Draft = { tables: new Map(), firstWal: 0, lastSequence: undefined };
  let tornAt: number | undefined;
  const size = await readWalRecords(path, (record) => {
    if (record.isGap && !record.isTorn) throw corruptFile(path, tornAt ?? record.at);
    // Only the manifest's last edit can be torn, and it yields one gap (unreadable bytes) per block that it spans. If
    // another edit starts after a gap, the file is corrupt.
    if (tornAt !== undefined && (!record.isGap || record.begunAt !== undefined)) throw corruptFile(path, tornAt);
    if (record.isGap) tornAt ??= record.begunAt ?? record.at;
    else if (!takeEdit(draft, record.payload)) throw corruptFile(path, record.at);
  });
  const { lastSequence } = draft;
  if (lastSequence === undefined) throw corruptFile(path, tornAt ?? size);
  return { ...draft, lastSequence, path, size, tornAt };
}

function takeEdit(draft: Draft, bytes: Buffer): boolean {
  const edit = new WireReader(bytes);
  while (!edit.isAt(bytes.length)) if (!takeField(draft, edit)) return false;
  return true;
}

/** Applies one field of an edit to `draft`. Returns false for an unknown tag, which includes a truncated edit. */
function takeField(draft: Draft, edit: WireReader): boolean {
  const number = edit.varint();
  switch (number) {
    case field.comparator:
      edit.bytes();
      return true;
    case field.logNumber:
      draft.firstWal = edit.varint();
      return true;
    case field.lastSequence:
      draft.lastSequence = edit.varint();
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
    case field.atomicGroup:
      edit.varint();
      return true;
    default:
      if ((number & OPTIONAL) === 0) return false;
      edit.bytes();
      return true;
  }
}

function takeNewFile(draft: Draft, edit: WireReader, hasDetails: boolean): void {
  edit.varint(); // The table's level.
  const number = edit.varint();
  const size = edit.varint();
  draft.tables.set(number, { size, firstKey: copyUserKey(edit.bytes()), lastKey: copyUserKey(edit.bytes()) });
  if (!hasDetails) return;
  edit.varint(); // The table's smallest sequence number.
  edit.varint(); // The table's largest sequence number.
  while (edit.varint() > LAST_DETAIL) edit.bytes();
}

/** Strips the 8-byte sequence number and type from an internal key. Copies, because the edit's buffer is reused. */
function copyUserKey(stored: Buffer): Buffer {
  return Buffer.from(stored.subarray(0, -8));
}
