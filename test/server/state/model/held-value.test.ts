import { getHeapStatistics } from 'node:v8';
import { expect, it } from 'vitest';
import { heapBytesOf } from '../../../../server/state/model/held-value.js';

const unread = { key: 'k', createRevision: 2, modRevision: 2, version: 1, lease: 0n, sub: 0 };

it('knows from which length on Node.js keeps a value beside its heap', () => {
  const valueBytes = 0xfbee9;
  expect([valueBytes - 1, valueBytes].map((bytes) => heapBytesOf({ ...unread, valueBytes: bytes }))).toEqual([
    valueBytes - 1,
    0,
  ]);
  const before = getHeapStatistics().used_heap_size;
  const values = Array.from({ length: 20 }, () => Buffer.alloc(valueBytes, 'v').toString('latin1'));
  expect(getHeapStatistics().used_heap_size - before).toBeLessThan(5 * valueBytes);
  expect(values).toHaveLength(20);
});
