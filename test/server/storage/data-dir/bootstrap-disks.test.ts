/** Tests that a new cluster's first revision exceeds those of older clusters, and stays valid with any clock. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { TOKENS_PER_GRANT_MAX } from '../../../../server/state/grant/grant-limits.ts';
import {
  datedDisk,
  firstNumberOf,
  firstRevisionOf,
  type BootstrapDisks,
} from '../../../../server/storage/data-dir/bootstrap-disks.ts';
import { MemoryIdentityFile, readIdentity, writeIdentity } from '../../../../server/storage/data-dir/identity.ts';

const bootstrapDisks = (...disks: readonly string[]): BootstrapDisks =>
  new Map(disks.map((disk, place) => [BigInt(place), disk]));
const madeAt = (...times: readonly number[]): BootstrapDisks =>
  bootstrapDisks(...times.map((ms) => datedDisk('d', ms)));
const NOW = Date.UTC(2026, 11, 24);

describe('the initial revision and fencing token of a new cluster', () => {
  it("is computed from the latest creation time of the members' data directories, or is 1 if one is unknown", () => {
    expect(firstNumberOf(madeAt(NOW, NOW - 5, 0))).toBe(firstNumberOf(madeAt(NOW)));
    expect(firstNumberOf(bootstrapDisks(datedDisk('d', NOW), '0123456789abcdef'))).toBe(1);
    expect(firstNumberOf(bootstrapDisks())).toBe(1);
  });

  it('is higher than any token that a busy cluster created one second earlier has issued', () => {
    const grantsInSecond = 10_000;
    const after = firstNumberOf(madeAt(NOW + 1_000)) - firstNumberOf(madeAt(NOW));
    expect(after).toBeGreaterThan(grantsInSecond * TOKENS_PER_GRANT_MAX);
  });

  it.each([
    ['before 1970', -5],
    ['in 1970', 0],
    ['at the end of 2025', Date.UTC(2026, 0) - 1],
  ])('is 1 if the system clock shows a date before 2026: %s', (_, ms) => {
    expect(firstNumberOf(madeAt(ms))).toBe(1);
  });

  it('is monotonic and far below the safe integer limit for any clock value', async () => {
    const clock = fc.integer({ min: -8.64e15, max: 8.64e15 });
    await fc.assert(
      fc.property(clock, clock, (one, other) => {
        const [first, later] = [Math.min(one, other), Math.max(one, other)].map((ms) => firstNumberOf(madeAt(ms)));
        expect(first).toBeGreaterThanOrEqual(1);
        expect(later).toBeGreaterThanOrEqual(first ?? 0);
        expect(Number.isSafeInteger((later ?? 0) + 2 ** 49)).toBe(true);
      }),
    );
  });
});

describe("a new cluster's time-based initial revision with --small-revisions (at most 14 digits)", () => {
  const small = (ms: number): string => datedDisk('d', ms, true);

  it.each([0, NOW, Date.UTC(2060, 0), 8.64e15])(
    'is small enough that Lua clients do not round it (creation time %i)',
    (ms) => {
      expect(String(firstRevisionOf(bootstrapDisks(small(ms))))).toMatch(/^[1-9]\d{0,13}$/);
      expect(firstNumberOf(bootstrapDisks(small(ms)))).toBe(firstNumberOf(madeAt(ms)));
    },
  );

  it('is 100,000 higher for a cluster that is created one second later', () => {
    expect(firstRevisionOf(bootstrapDisks(small(NOW + 1_000))) - firstRevisionOf(bootstrapDisks(small(NOW)))).toBe(
      100_000,
    );
  });

  it.each([datedDisk('d', NOW), 'undated'])(
    'is as large as without the flag if an older release initialized one member (disk ID %s)',
    (other) => {
      const disks = bootstrapDisks(small(NOW + 1), other);
      expect(firstRevisionOf(disks)).toBe(firstNumberOf(disks));
    },
  );
});

it("identity.json hides the initial members' disk IDs from older releases if all the IDs contain a timestamp", async () => {
  const file = new MemoryIdentityFile();
  const identity = { clusterId: 1n, memberId: 0n, phase: 'founding', isAlone: false } as const;
  for (const disks of [madeAt(NOW, NOW), bootstrapDisks('d1', datedDisk('d2', NOW))]) {
    await writeIdentity(file, { ...identity, bootstrapDisks: disks });
    expect((await readIdentity(file))?.bootstrapDisks).toEqual(disks);
    const isKnown = Object.hasOwn(JSON.parse((await file.read()) ?? ''), 'founders');
    expect(isKnown).toBe(firstNumberOf(disks) === 1);
  }
});
