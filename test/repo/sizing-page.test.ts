/**
 * The numbers of keys in docs/operations/sizing.md follow from the member's heap accounting. As a check, a member on
 * Node.js 20 with a heap of 512 MiB was filled with 200-byte values, and rejected puts after 485,500 keys.
 */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { heapLimitFor, SHARE_WITH_ROOM } from '../../server/lib/memory-budget.ts';
import { KEY_BYTES, LIVE_KEY_BYTES, stringBytes } from '../../server/state/heap-bytes.ts';
import { REQUEST_WRITES_MAX } from '../../server/state/model/write-limits.ts';

const MIB = 1024 * 1024;
const NAME_BYTES = 32;
const VALUE_BYTES = [200, 1_000, 10_000];
/** The page leaves a tenth of the keys' room to the Raft log and clients. */
const USABLE_SHARE = 0.9;
/** The page rounds down to two digits, which loses less than a tenth. */
const ROUNDING = 1.1;

const page = readFileSync(new URL('../../docs/operations/sizing.md', import.meta.url), 'utf8');

/** Returns the heap limit at which this many keys raise the NOSPACE alarm. */
function fullHeapBytes(keys: number, valueBytes: number): number {
  const liveBytes = keys * (KEY_BYTES + LIVE_KEY_BYTES + NAME_BYTES + stringBytes(valueBytes));
  return heapLimitFor(liveBytes, 0, Math.min(keys, REQUEST_WRITES_MAX)) * SHARE_WITH_ROOM;
}

it.each([
  ['256 MiB', 256],
  ['512 MiB', 512],
  ['1 GiB', 1_024],
  ['2 GiB', 2_048],
  ['4 GiB', 4_096],
])('the sizing page states how many keys a heap of %s holds', (heap, heapMib) => {
  const rows = page.split('\n').map((line) => line.split('|').map((cell) => cell.trim()));
  const counts = rows.find((cells) => cells[2] === heap)?.slice(3) ?? [];
  for (const [column, valueBytes] of VALUE_BYTES.entries()) {
    const keysAtAlarm = Number(counts[column]?.replaceAll(',', '')) / USABLE_SHARE;
    expect(fullHeapBytes(keysAtAlarm, valueBytes)).toBeLessThanOrEqual(heapMib * MIB);
    expect(fullHeapBytes(keysAtAlarm * ROUNDING, valueBytes)).toBeGreaterThan(heapMib * MIB);
  }
});
