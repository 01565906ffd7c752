/** Compares KeyHistory with a plain list of writes, and checks the compaction rule on a worked example. */
import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../../server/lib/random.ts';
import { KeyHistory, STRIDE } from '../../../../server/state/mvcc/key-history.ts';
import { storedBytes } from '../../../../server/state/mvcc/revision.ts';
import { tombstone } from '../../../../server/state/mvcc/revision-writer.ts';
import type { KeyValue, Revision } from '../../../../server/state/model/result.ts';
import { firstSeed } from '../../../harness/seed.ts';

const SEED = firstSeed();

interface Write {
  readonly main: number;
  readonly sub: number;
  readonly kv: KeyValue;
}

/**
 * Parses one letter per write: p(ut) or d(elete). Each gets its own revision, unless '+' joins it to the previous one.
 */
function writesOf(letters: string, from = 4): Write[] {
  const writes: Write[] = [];
  let [main, sub, version, create] = [from - 1, 0, 0, 0];
  for (const letter of letters) {
    if (letter === '+') continue;
    const joined = letters[letters.indexOf(letter) - 1] === '+';
    [main, sub] = joined ? [main, sub + 1] : [main + 1, 0];
    if (letter === 'd') version = 0;
    else [version, create] = version === 0 ? [1, main] : [version + 1, create];
    const kv = { key: 'k', value: `v${main}`, createRevision: create, modRevision: main, version, lease: 0n };
    writes.push({ main, sub, kv: letter === 'd' ? tombstone('k', main) : kv });
  }
  return writes;
}

function historyOf(writes: readonly Write[]): KeyHistory {
  const [first, ...rest] = writes;
  if (first === undefined) throw new Error('a history has a write');
  const history = new KeyHistory(first.kv, first.sub);
  for (const { kv, sub } of rest) history.append(kv, sub);
  return history;
}

/** Returns the version visible at `at`, by a linear scan. */
function seenAt(writes: readonly Write[], at: Revision): object | undefined {
  const write = writes.findLast(({ main, sub }) => main < at.main || (main === at.main && sub <= at.sub));
  if (write === undefined || write.kv.version === 0) return undefined;
  const { key, createRevision, modRevision, version } = write.kv;
  return { key, createRevision, modRevision, version };
}

/** Returns the writes that a compaction at `bound` keeps, by a linear scan. */
function keptAfter(writes: readonly Write[], bound: number): Write[] {
  const newest = writes.findLast(({ main }) => main <= bound);
  return writes.filter((write) => write.main >= bound || (write === newest && write.kv.version !== 0));
}

function at(history: KeyHistory, point: Revision): object | undefined {
  const seen = history.at(point);
  if (seen === undefined) return undefined;
  const { key, createRevision, modRevision, version } = seen;
  return { key, createRevision, modRevision, version };
}

/** Returns the greatest length that `push` gave any array while `work` ran. */
function longestArrayDuring(work: () => void): number {
  const { push } = Array.prototype;
  let longest = 0;
  const measuringPush = function (this: unknown[], ...items: unknown[]): number {
    longest = Math.max(longest, push.apply(this, items));
    return this.length;
  };
  Reflect.set(Array.prototype, 'push', measuringPush);
  try {
    work();
  } finally {
    Reflect.set(Array.prototype, 'push', push);
  }
  return longest;
}

describe('KeyHistory (the MVCC versions of one key)', () => {
  // put@4 put@5 delete@6 put@7
  const writes = writesOf('ppdp');

  it('returns the version visible at each revision', () => {
    const history = historyOf(writes);
    const seen = [3, 4, 5, 6, 7, 99].map((main) => history.at({ main, sub: Infinity })?.modRevision);
    expect(seen).toEqual([undefined, 4, 5, undefined, 7, 7]);
    expect(history.at({ main: 5, sub: 0 })).toEqual({
      key: 'k',
      createRevision: 4,
      modRevision: 5,
      version: 2,
      sub: 0,
    });
    expect(history.at({ main: 7, sub: 0 })).toBe(history.live);
  });

  it.each([
    [3, [4, 5, 6, 7]],
    [4, [4, 5, 6, 7]],
    [5, [5, 6, 7]],
    [6, [6, 7]], // the delete at 6 stays, so that a watch from 6 sees it
    [7, [7]],
    [8, [7]],
  ])('drops only superseded versions in a compaction (at revision %i it keeps %j)', (bound, kept) => {
    const history = historyOf(writes);
    expect(writes.filter((write) => history.keeps(write, bound)).map(({ main }) => main)).toEqual(kept);
    const gone = history.compact(bound).filter((_, index) => index % STRIDE === 0);
    expect([...gone, ...kept]).toEqual([4, 5, 6, 7]);
    expect(history.isGone(bound)).toBe(false);
  });

  it("is removed entirely once compaction passes the key's tombstone", () => {
    const history = historyOf(writesOf('pd'));
    expect([history.isGone(5), history.compact(5)]).toEqual([false, [4, 0, 1, 51]]);
    expect([history.isGone(6), history.compact(6)]).toEqual([true, [5, 0, 0, 49]]);
    expect(history.keeps({ main: 5, sub: 0 }, 6)).toBe(false);
  });

  it('supports two writes of a key in one revision', () => {
    // A delete at 5.0 and a put at 5.1, as from a transaction with an open-ended delete followed by a put.
    const [first] = writesOf('p');
    if (first === undefined) throw new Error('no write');
    const again = { main: 5, sub: 1, kv: { ...first.kv, createRevision: 5, modRevision: 5 } };
    const history = historyOf([first, { main: 5, sub: 0, kv: tombstone('k', 5) }, again]);
    expect(at(history, { main: 5, sub: 0 })).toBeUndefined();
    expect(at(history, { main: 5, sub: 1 })).toMatchObject({ modRevision: 5, version: 1 });
    expect(history.keeps({ main: 5, sub: 0 }, 5)).toBe(true);
    expect(history.keeps({ main: 5, sub: 1 }, 5)).toBe(true);
    expect(history.keeps({ main: 5, sub: 0 }, 6)).toBe(false);
    expect(history.compact(5)).toEqual([4, 0, 1, 51]);
    expect(history.compact(6)).toEqual([5, 0, 0, 49]);
    expect(history.live).toBe(again.kv);
  });

  it.each([1, 2, 3, 5])(
    `stored in chunks of %i versions behaves like a plain list of writes (QUORATE_SEED=${SEED})`,
    (chunkVersions) => {
      const random = seededRandom(SEED);
      for (let run = 0; run < 100; run += 1) {
        const letters = Array.from({ length: 60 }, () => (random.below(8) === 0 ? 'd' : 'p')).join('');
        const all = writesOf(`p${letters.replaceAll(/d+/g, 'd')}`);
        let left = all.slice(0, 1);
        const history = historyOf(left);
        for (const write of all.slice(1)) {
          history.append(write.kv, write.sub, chunkVersions);
          left.push(write);
          if (random.below(5) !== 0) continue;
          const bound = write.main - random.below(25);
          const removable = left.length - keptAfter(left, bound).length;
          expect(history.removableVersions(bound)).toBe(removable);
          const maxVersions = random.below(12);
          const gone = left.slice(0, Math.min(removable, maxVersions));
          expect(history.compact(bound, maxVersions, chunkVersions)).toEqual(
            gone.flatMap(({ main, sub, kv }) => [main, sub, kv.version, storedBytes(kv)]),
          );
          left = left.slice(gone.length);
          const points = all.map(({ main }) => ({ main, sub: Infinity }));
          expect(points.map((point) => at(history, point))).toEqual(points.map((point) => seenAt(left, point)));
        }
      }
    },
  );

  it('splits 2,000 versions into arrays of at most 64', () => {
    const history = historyOf(writesOf('p'));
    const later = writesOf('p'.repeat(2_000)).slice(1);
    const longest = longestArrayDuring(() => later.forEach(({ kv, sub }) => history.append(kv, sub)));
    expect(longest).toBeLessThanOrEqual(64 * STRIDE);
  });

  it(`matches a plain list of writes under random compactions (QUORATE_SEED=${SEED})`, () => {
    const random = seededRandom(SEED);
    for (let run = 0; run < 3_000; run += 1) {
      const letters = Array.from({ length: 1 + random.below(12) }, () => (random.below(4) === 0 ? 'd' : 'p')).join('');
      // Deleting a missing key writes nothing, so repeated deletes are collapsed.
      const [first, ...rest] = writesOf(`p${letters.replaceAll(/d+/g, 'd')}`);
      if (first === undefined) throw new Error('no write');
      const written = [first];
      let left: Write[] = [first];
      const history = new KeyHistory(first.kv, first.sub);
      for (const write of rest) {
        history.append(write.kv, write.sub);
        written.push(write);
        left.push(write);
        if (random.below(3) !== 0) continue;
        const bound = write.main - random.below(5);
        expect(written.filter((one) => history.keeps(one, bound) && left.includes(one))).toEqual(
          keptAfter(left, bound),
        );
        history.compact(bound);
        left = keptAfter(left, bound);
        for (let main = Math.max(bound, 1); main <= write.main + 1; main += 1) {
          const point = { main, sub: Infinity };
          expect(at(history, point), `${letters} compacted at ${bound}, read at ${main}`).toEqual(seenAt(left, point));
        }
      }
    }
  });
});
