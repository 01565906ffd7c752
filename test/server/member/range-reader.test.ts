import { expect, it } from 'vitest';
import { systemClock } from '../../../server/lib/clock.js';
import { HeapAccount } from '../../../server/lib/heap-account.js';
import { RANGE_KEYS_MAX, RangeReader } from '../../../server/member/range-reader.js';
import type { RangeCursor } from '../../../server/state/mvcc/range-cursor.js';

const KEYS = 1_000;

/** Returns a cursor that selects `keys` keys in ten slices. */
function cursorOf(keys: number): RangeCursor {
  let held = 0;
  const cursor = {
    get progress() {
      return held < keys ? 'more' : 'done';
    },
    get held() {
      return held;
    },
    step: () => (held += keys / 10),
    result: () => held,
    close: () => undefined,
  };
  return cursor as unknown as RangeCursor;
}

it('refuses a read before its selection outgrows one array', async () => {
  const reader = new RangeReader(
    { machine: {}, isServing: true } as never,
    {} as never,
    systemClock,
    new HeapAccount(),
  );
  expect(await reader.read(cursorOf(RANGE_KEYS_MAX))).toBe(RANGE_KEYS_MAX);
  await expect(reader.read(cursorOf(2 * RANGE_KEYS_MAX))).rejects.toMatchObject({ code: 'RESPONSE_TOO_LARGE' });
});

it('refuses reads that would have too many keys together, and never one alone', async () => {
  const heap = new HeapAccount(KEYS * 128);
  const reader = new RangeReader({ machine: {}, isServing: true } as never, {} as never, systemClock, heap);
  expect(await reader.read(cursorOf(2 * KEYS))).toBe(2 * KEYS);
  const answers = await Promise.allSettled(
    [0.5, 0.4].map((share) => Promise.resolve(reader.read(cursorOf(share * KEYS)))),
  );
  expect(answers.map(({ status }) => status)).toEqual(['fulfilled', 'fulfilled']);
  const refused = Promise.allSettled(Array.from({ length: 50 }, () => Promise.resolve(reader.read(cursorOf(KEYS)))));
  expect((await refused).filter(({ status }) => status === 'rejected').length).toBeGreaterThan(40);
  expect(await reader.read(cursorOf(KEYS))).toBe(KEYS);
  expect(reader.inProgress).toBe(0);
});
