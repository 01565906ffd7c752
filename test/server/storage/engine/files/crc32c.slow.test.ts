import { expect, test } from 'vitest';
import { storedCrcOf } from '../../../../../server/storage/engine/files/crc32c.ts';

test("storedCrcOf returns LevelDB's masked CRC-32C for the standard test vector", () => {
  const crc = 0xe306_9283;
  const stored = (((crc >>> 15) | (crc << 17)) + 0xa282_ead8) | 0;
  expect(storedCrcOf(Buffer.from('.123456789.'), 1, 10)).toBe(stored);
});
