import { crc32 } from 'node:zlib';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { CRC_START, crcOver, crcTables } from '../../../server/lib/crc.ts';

test('crcOver matches zlib.crc32 for any byte range, computed incrementally', async () => {
  const tables = crcTables(0xedb8_8320);
  const bytes = fc.uint8Array({ minLength: 1, maxLength: 100 });
  await fc.assert(
    fc.property(bytes, fc.nat(), fc.nat(), fc.nat(), (file, a, b, c) => {
      const places = [a, b, c].map((place) => place % (file.length + 1)).sort((x, y) => x - y);
      const [start = 0, middle = 0, end = 0] = places;
      const state = crcOver(tables, crcOver(tables, CRC_START, file, start, middle), file, middle, end);
      expect(~state >>> 0).toBe(start === end ? 0 : crc32(file.subarray(start, end)));
    }),
  );
});
