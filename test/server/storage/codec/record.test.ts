import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { CRC_BYTES, isIntact, sealRecord } from '../../../../server/storage/codec/record.ts';

test('sealRecord computes the same CRC-32 as earlier releases, for any payload length', () => {
  const subkey = Buffer.from('subkey');
  const key = Buffer.concat([Buffer.from('state'), subkey]);
  for (let bytes = 0; bytes <= 1_100; bytes += 1) {
    const payload = Buffer.from(Array.from({ length: bytes }, (_, at) => at * 7 + bytes));
    const record = sealRecord(subkey, Buffer.concat([Buffer.alloc(CRC_BYTES), payload]));
    expect(record.readUInt32BE(0), `${bytes} bytes`).toBe(crc32(Buffer.concat([subkey, payload])));
    expect(isIntact(key, record, key.length - subkey.length)).toBe(true);
    expect(isIntact(key, record)).toBe(false);
    expect(isIntact(subkey, record.subarray(0, -1))).toBe(false);
  }
});
