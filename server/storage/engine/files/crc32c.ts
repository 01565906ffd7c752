/** CRC-32C, the checksum that LevelDB and RocksDB use in their files. */
import { CRC_START, crcOver, crcTables } from '../../../lib/crc.ts';

export const CRC32C = crcTables(0x82f6_3b78);

/** Finalizes a CRC and masks it as the engines do before storing it: rotated, with a constant added. */
export function storedCrc(state: number): number {
  const crc = ~state;
  return (((crc >>> 15) | (crc << 17)) + 0xa282_ead8) | 0;
}

/** Returns the CRC of the bytes from `start` to `end`, masked as LevelDB stores it, as a signed 32-bit integer. */
export function storedCrcOf(bytes: Buffer, start: number, end: number): number {
  return storedCrc(crcOver(CRC32C, CRC_START, bytes, start, end));
}
