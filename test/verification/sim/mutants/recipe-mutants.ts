/** Mutants of the primitives and the data recipes. */
import { drawWrongClock, isLimiterSeed, WRONG_CLOCK_SEEDS } from '../plan/draw-member-clocks.ts';
import { FAULTY_RECIPES, type Focus, MIRRORS } from './focus.ts';
import type { Mutant } from './mutant.ts';

const LIMITER = 'client/recipes/data/rate-limiter.ts';
const MIRROR = 'client/recipes/data/mirror.ts';
const ONCE = 'client/recipes/data/once.ts';
const CLOCK = 'node/quorum-clock.ts';
const WRONG_CLOCK: Focus = {
  from: WRONG_CLOCK_SEEDS.from,
  isNarrow: true,
  needs: ({ seed, voters }) => voters === 3 && isLimiterSeed(seed) && drawWrongClock(seed) !== undefined,
};

export const RECIPE_MUTANTS: readonly Mutant[] = [
  {
    name: 'addition repeated after an unknown outcome',
    focus: FAULTY_RECIPES,
    hazard: 'The compare-and-swap fallback adds a second time after a timeout.',
    replacements: [
      {
        file: 'client/api/kv.ts',
        find: "!isQuorateError(error, 'UNSUPPORTED') || error.outcome !== 'notApplied'",
        replace: '!isQuorateError(error)',
      },
    ],
  },
  {
    name: 'blocks of IDs overlap',
    hazard: 'The first ID of a block is the last ID of the block before.',
    replacements: [
      { file: 'client/recipes/data/ids.ts', find: 'last - this.#size + 1', replace: 'Math.max(1, last - this.#size)' },
    ],
  },
  {
    name: 'result of once stored unconditionally',
    hazard: 'A runner that lost its lock overwrites the result that other callers have received.',
    replacements: [
      { file: ONCE, find: '.require(grant).if(cmp(key).absent())', replace: '.if(cmp(key).version.lessThan(9))' },
      { file: ONCE, find: '{ ttl }), release)', replace: '{ ttl }))' },
    ],
  },
  {
    name: 'result of once not read under the lock',
    hazard: 'A caller that waited for the runner runs the function again.',
    replacements: [{ file: ONCE, find: '  if (progress.stored !== undefined) return;\n', replace: '' }],
  },
  {
    name: 'chunk of permits not cut at the limit',
    hazard: 'The last chunk of a window exceeds the limit.',
    replacements: [
      {
        file: LIMITER,
        find: 'Math.min(chunk, this.#limit - (value - chunk))',
        replace: 'Math.min(chunk, this.#limit + 1 - (value - chunk))',
      },
      { file: LIMITER, find: 'missing ? this.#limit :', replace: 'missing ? this.#limit + 1 :' },
    ],
  },
  {
    name: 'permits timed from their arrival',
    test: { file: 'test/client/recipes/data/rate-limiter-time.slow.test.ts', title: 'permits arrive expired' },
    hazard: 'A client that was paused, or got a slow response, uses its permits in a later window.',
    replacements: [
      { file: LIMITER, find: '        sent,\n', replace: '        sent: { ...sent, ...momentOf(clock) },\n' },
    ],
  },
  {
    name: 'permits counted on the wall clock of one member',
    focus: WRONG_CLOCK,
    hazard: 'The clients of a member with a wrong clock count in another window, so the limit is granted twice.',
    replacements: [
      {
        file: 'member/session-member.ts',
        find: 'this.#deps.node.quorumClock.read()',
        replace: '{ timeMs: Math.floor(this.#deps.clock.wallTime()), leadMs: 0 }',
      },
    ],
  },
  {
    name: 'permits refused for ever after a spent window',
    focus: WRONG_CLOCK,
    hazard: 'A client that has seen a spent window never reserves again.',
    replacements: [
      { file: LIMITER, find: 'if (latest >= ', replace: 'if (permits.left + permits.count > 0 && latest >= ' },
    ],
  },
  {
    name: 'quorum clock follows the fastest wall clock',
    focus: WRONG_CLOCK,
    hazard: 'One wall clock that is ahead moves the time of the whole cluster.',
    replacements: [{ file: CLOCK, find: 'b - a)[half]', replace: 'b - a)[0]' }],
  },
  {
    name: 'quorum clock adopts an earlier time',
    focus: WRONG_CLOCK,
    hazard: "A peer's delayed response sets the time back.",
    replacements: [{ file: CLOCK, find: 'timeMs > (this.#time ?? 0)', replace: 'timeMs > 0' }],
  },
  {
    name: 'mirror keeps deleted keys after a resync',
    focus: MIRRORS,
    hazard: 'A key that was deleted and compacted during an outage stays in the mirror.',
    replacements: [{ file: MIRROR, find: 'if (!snapshot.items.has(key))', replace: "if (key === '')" }],
  },
  {
    name: 'mirror advances past a pending change',
    focus: MIRRORS,
    hazard: 'A call of `waitFor` resolves although the event of an earlier write has not arrived.',
    replacements: [
      { file: MIRROR, find: ' && (entries[0]?.modRevision ?? 0) <= this.revision', replace: ' && entries.length >= 0' },
    ],
  },
  {
    name: 'expiring key shares a lease that ends too soon',
    hazard: 'A key expires before its TTL.',
    replacements: [
      { file: 'client/calls/expiring-writes.ts', find: 'remainingMs >= ttl &&', replace: 'remainingMs > 0 &&' },
    ],
  },
  {
    name: 'count comparison stops one key early',
    hazard: 'A full prefix seems to have room.',
    replacements: [
      {
        file: 'state/txn/txn.ts',
        find: 'store.countLive(compare) - ',
        replace: 'Math.min(store.countLive(compare), compare.operand - 1) - ',
      },
    ],
  },
  {
    name: 'appended key not padded',
    hazard: 'The key of revision 100 sorts before the key of revision 99.',
    replacements: [
      {
        file: 'state/txn/append.ts',
        find: "String(revision).padStart(REVISION_DIGITS, '0')",
        replace: 'revision + 0 * REVISION_DIGITS',
      },
    ],
  },
  {
    name: 'transact commits without its comparisons',
    hazard: 'Concurrent transfers overwrite each other.',
    replacements: [
      { file: 'client/recipes/data/transact.ts', find: '.if(...unchanged)', replace: '.if(...unchanged.slice(9))' },
    ],
  },
  {
    name: 'restarted leader has no backoff',
    test: { file: 'test/client/recipes/lasting-work.slow.test.ts', title: 'logs each error, and backs off' },
    hazard: 'Leaders whose database is down campaign in a tight loop.',
    replacements: [
      { file: 'client/recipes/elections/lead-restart.ts', find: 'clock, ms, stop', replace: 'clock, 0, stop' },
    ],
  },
];
