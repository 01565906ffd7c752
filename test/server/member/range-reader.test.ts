import { expect, it } from 'vitest';
import { systemClock } from '../../../server/lib/clock.ts';
import { HeapAccount } from '../../../server/lib/heap-account.ts';
import { RANGE_KEYS_MAX, RangeReader } from '../../../server/member/range-reader.ts';
import type { RangeCursor } from '../../../server/state/mvcc/range-cursor.ts';

const KEYS = 1_000;

/** Returns a cursor that selects `keys` keys in ten slices. */
function cursorOf(keys: number, keyBytes = 0): RangeCursor {
  let held = 0;
  const cursor = {
    get progress() {
      return held < keys ? 'more' : 'done';
    },
    get held() {
      return held;
    },
    get heapBytes() {
      return held * keyBytes;
    },
    resultBytes: 0,
    step: () => (held += keys / 10),
    result: () => held,
    close: () => undefined,
  };
  return cursor as unknown as RangeCursor;
}

it('a range read fails with RESPONSE_TOO_LARGE if it selects too many keys', async () => {
  const reader = new RangeReader(
    { machine: {}, isServing: true } as never,
    {} as never,
    systemClock,
    new HeapAccount(),
  );
  expect(await reader.read(cursorOf(RANGE_KEYS_MAX))).toBe(RANGE_KEYS_MAX);
  await expect(reader.read(cursorOf(2 * RANGE_KEYS_MAX))).rejects.toMatchObject({ code: 'RESPONSE_TOO_LARGE' });
});

it('if 50 concurrent range reads compete for heap memory that fits only one, one succeeds and the others fail', async () => {
  const heap = new HeapAccount(KEYS * 4_000);
  const reader = new RangeReader({ machine: {}, isServing: true } as never, {} as never, systemClock, heap);
  const reads = await Promise.allSettled(Array.from({ length: 50 }, async () => reader.read(cursorOf(KEYS, 1_000))));
  expect(reads.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
  await expect(reader.read(cursorOf(2 * KEYS, 1_000))).rejects.toMatchObject({ code: 'RESPONSE_TOO_LARGE' });
  expect([reader.inProgress, heap.reservedBytes]).toEqual([0, 0]);
});
