/** Writes the files of LevelDB, as releases up to 0.11.0 left them. The project no longer has an engine that does. */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { storedCrcOf } from '../../../../server/storage/engine/files/crc32c.ts';

export const BLOCK_BYTES = 32 * 1024;
export const HEADER_BYTES = 7;
const TABLE_MAGIC = Buffer.from('57fb808b247547db', 'hex');
/** The end of a table block with one restart point. */
const RESTARTS = Buffer.from('0000000001000000', 'hex');

/** A put, or a delete if it has no value. */
export type Operation = readonly [key: Buffer, value?: Buffer];

function varint(value: number): Buffer {
  return value < 0x80 ? Buffer.of(value) : Buffer.concat([Buffer.of(0x80 | (value & 0x7f)), varint(value >>> 7)]);
}

const withLength = (bytes: Buffer): Buffer => Buffer.concat([varint(bytes.length), bytes]);

function checksumOf(bytes: Buffer): Buffer {
  const checksum = Buffer.alloc(4);
  checksum.writeInt32LE(storedCrcOf(bytes, 0, bytes.length));
  return checksum;
}

/** A fragment of a WAL or manifest. Its type is 1 for a whole record, or 2, 3 and 4 for the first, middle and last part. */
export function fragment(payload: Buffer, type = 1): Buffer {
  const checked = Buffer.concat([Buffer.of(type), payload]);
  return Buffer.concat([checksumOf(checked), Buffer.of(payload.length & 0xff, payload.length >> 8), checked]);
}

/** Encodes the records of a WAL or manifest. */
export function recordFile(records: readonly Buffer[]): Buffer {
  const parts: Buffer[] = [];
  let size = 0;
  const add = (part: Buffer): void => {
    parts.push(part);
    size += part.length;
  };
  for (let rest of records) {
    for (let isFirst = true; isFirst || rest.length > 0; isFirst = false) {
      const room = BLOCK_BYTES - (size % BLOCK_BYTES);
      if (room < HEADER_BYTES) add(Buffer.alloc(room));
      const data = rest.subarray(0, BLOCK_BYTES - (size % BLOCK_BYTES) - HEADER_BYTES);
      rest = rest.subarray(data.length);
      const [lastType, otherType] = isFirst ? [1, 2] : [4, 3];
      add(fragment(data, rest.length === 0 ? lastType : otherType));
    }
  }
  return Buffer.concat(parts);
}

/** The start of a write batch: the sequence number of its first operation, and the number of its operations. */
export function batchHeader(first: number, operations: number): Buffer {
  const header = Buffer.alloc(12);
  header.writeBigUInt64LE(BigInt(first));
  header.writeUInt32LE(operations, 8);
  return header;
}

export function encodeOperation([key, value]: Operation): Buffer {
  const parts =
    value === undefined ? [Buffer.of(0), withLength(key)] : [Buffer.of(1), withLength(key), withLength(value)];
  return Buffer.concat(parts);
}

/** The first operation of a batch that repeats `count` operations of an unsynced write. */
export function repeatMarker(count: number): Operation {
  const key = Buffer.from([0xff, 0x72, 0, 0, 0, 0]);
  key.writeUInt32BE(count, 2);
  return [key];
}

function internalKey([key, value]: Operation, sequence: number): Buffer {
  const suffix = Buffer.alloc(8);
  suffix.writeBigUInt64LE((BigInt(sequence) << 8n) | (value === undefined ? 0n : 1n));
  return Buffer.concat([key, suffix]);
}

/** An uncompressed table block with its trailer. */
export function tableBlock(content: Buffer): Buffer {
  const checked = Buffer.concat([content, Buffer.of(0)]);
  return Buffer.concat([checked, checksumOf(checked)]);
}

function tableFile(entries: readonly (readonly [Buffer, Buffer])[]): Buffer {
  const blocks: Buffer[] = [];
  /** Appends a block, and returns its handle. */
  const add = (pairs: typeof entries): Buffer => {
    const encoded = pairs.flatMap(([key, value]) => [varint(0), varint(key.length), varint(value.length), key, value]);
    const content = Buffer.concat([...encoded, RESTARTS]);
    const at = blocks.reduce((sum, block) => sum + block.length, 0);
    blocks.push(tableBlock(content));
    return Buffer.concat([varint(at), varint(content.length)]);
  };
  const data = add(entries);
  const handles = [add([]), add([[entries.at(-1)?.[0] ?? Buffer.of(), data]])];
  return Buffer.concat([...blocks, Buffer.concat(handles, 40), TABLE_MAGIC]);
}

export function syncMark(sequence: number): string {
  const digits = String(sequence).padStart(16, '0');
  return `${digits} ${crc32(digits).toString(16).padStart(8, '0')}\n`;
}

export interface OldFiles {
  /** The operations of each table in key order, oldest table first. The tables are named 10.ldb, 11.ldb and so on. */
  readonly tables: readonly (readonly Operation[])[];
  /** The operations of each synced write in the WAL, 3.log. */
  readonly writes: readonly (readonly Operation[])[];
}

export async function writeOldFiles(folder: string, { tables, writes }: OldFiles): Promise<void> {
  await mkdir(folder, { recursive: true });
  const save = (name: string, content: Buffer | string): Promise<void> => writeFile(join(folder, name), content);
  // The tags of a manifest's fields are 2 for the first WAL, 4 for the last sequence number, and 7 for a new table.
  const edits = [Buffer.of(2, 3, 4, 0)];
  let sequence = 0;
  for (const [place, operations] of tables.entries()) {
    const entries = operations.map((one) => [internalKey(one, (sequence += 1)), one[1] ?? Buffer.of()] as const);
    const file = tableFile(entries);
    await save(`${10 + place}.ldb`, file);
    const bounds = [entries[0], entries.at(-1)].map((entry) => withLength(entry?.[0] ?? Buffer.of()));
    const table = [Buffer.of(7, 0), varint(10 + place), varint(file.length), ...bounds];
    edits.push(Buffer.concat([Buffer.of(4), varint(sequence), ...table]));
  }
  const batches = writes.map((operations) => {
    const header = batchHeader(sequence + 1, operations.length);
    sequence += operations.length;
    return Buffer.concat([header, ...operations.map(encodeOperation)]);
  });
  await save('3.log', recordFile(batches));
  await save('MANIFEST-2', recordFile(edits));
  await save('CURRENT', 'MANIFEST-2\n');
  await save('synced', syncMark(sequence));
  await save('LOCK', '');
}

/** Replaces a file. Truncating it instead would make ext4 wait for the disk. */
export async function overwrite(path: string, content: Buffer | string): Promise<void> {
  await rm(path, { force: true });
  await writeFile(path, content);
}
