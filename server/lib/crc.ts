/**
 * Table-driven reflected CRCs (slicing-by-8). Node.js offers only one polynomial, and for short inputs the native call
 * costs more than the whole computation here.
 */

/** Bytes processed per loop iteration. */
const STEP = 8;

/** Eight tables of 256 entries. Table n holds a byte's effect on the CRC when n more bytes follow in the same step. */
export type CrcTables = Int32Array;

/** The initial CRC state. The checksum is the complement of the final state. */
export const CRC_START = -1;

export function crcTables(polynomial: number): CrcTables {
  const tables = new Int32Array(STEP * 256);
  for (let byte = 0; byte < 256; byte += 1) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit += 1) crc = (crc & 1) === 0 ? crc >>> 1 : (crc >>> 1) ^ polynomial;
    tables[byte] = crc;
  }
  for (let at = 256; at < tables.length; at += 1) {
    const before = tables[at - 256] ?? 0;
    tables[at] = (before >>> 8) ^ (tables[before & 0xff] ?? 0);
  }
  return tables;
}

/** Tables for the CRC-32 of zlib and PNG. */
export const CRC32 = crcTables(0xedb8_8320);

/** Returns the CRC state after one more byte. */
export function crcWith(tables: CrcTables, state: number, byte: number): number {
  return (tables[(state ^ byte) & 0xff] ?? 0) ^ (state >>> 8);
}

/** Returns the CRC state after the bytes in [start, end), continuing from the state `before`. */
export function crcOver(tables: CrcTables, before: number, bytes: Uint8Array, start: number, end: number): number {
  let state = before;
  let at = start;
  // Process the bytes that do not fill an 8-byte step first. V8 optimizes the main loop while it runs, and would
  // deoptimize on reaching code after it that has never run.
  for (const steps = start + ((end - start) % STEP); at < steps; at += 1)
    state = crcWith(tables, state, byteAt(bytes, at));
  for (; at < end; at += STEP) {
    state =
      entry(tables, 7, (state ^ byteAt(bytes, at)) & 0xff) ^
      entry(tables, 6, ((state >>> 8) ^ byteAt(bytes, at + 1)) & 0xff) ^
      entry(tables, 5, ((state >>> 16) ^ byteAt(bytes, at + 2)) & 0xff) ^
      entry(tables, 4, (state >>> 24) ^ byteAt(bytes, at + 3)) ^
      entry(tables, 3, byteAt(bytes, at + 4)) ^
      entry(tables, 2, byteAt(bytes, at + 5)) ^
      entry(tables, 1, byteAt(bytes, at + 6)) ^
      entry(tables, 0, byteAt(bytes, at + 7));
  }
  return state;
}

function byteAt(bytes: Uint8Array, at: number): number {
  return bytes[at] ?? 0;
}

function entry(tables: CrcTables, following: number, byte: number): number {
  return tables[following * 256 + byte] ?? 0;
}
