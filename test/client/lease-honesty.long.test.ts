/**
 * Leases of processes whose loop is blocked, which are stopped, and which are cut off from the member: nobody may be let
 * rely on a lease that the member has expired, and the signal fires when the loop runs again. Clients that make common
 * mistakes go through the same, and the same judge finds them out.
 *
 * A trial is one lease under one harm. QUORATE_RUNS says how many (default 64; 512 take two and a half minutes), and
 * QUORATE_SEED chooses others.
 */
import { describe, expect, it } from 'vitest';
import { monotonicMs } from '../harness/monotonic.js';
import { requirePeer, useMembers } from '../harness/etcd.js';
import { type BelieverName, believerNames } from './honesty/believers.js';
import { drawHarm } from './honesty/harm.js';
import { HolderProcess } from './honesty/holder-process.js';
import { judgeRound, LATE_TURNS_MAX, type Verdict } from './honesty/judge.js';
import { LeaseWitness } from './honesty/lease-witness.js';
import { seededRandom } from '../../server/lib/random.js';
import { firstSeed, runs } from '../harness/seed.js';

const TRIALS = runs({ always: 64, exploring: 512 });
const SEED = firstSeed();
const HOLDERS = 4;
const LEASES = 8;
const ROUNDS = Math.ceil(TRIALS / HOLDERS / LEASES);
const TTL_MS = 2_000;
/** The keys of the holders. */
const PREFIX = 'held/';

async function rounds(endpoint: string, witness: LeaseWitness, number: number): Promise<readonly Verdict[]> {
  const verdicts: Verdict[] = [];
  const holder = await HolderProcess.start(endpoint, {
    renewer: number % 2 === 0 ? 'loop' : 'worker',
    isFar: number >= HOLDERS / 2,
  });
  try {
    for (let round = 0; round < ROUNDS; round += 1) {
      const place = round * HOLDERS + number;
      const harm = drawHarm(place, TTL_MS, seededRandom(SEED * 1_000_003 + place).below);
      const told = await holder.round(harm, LEASES, TTL_MS);
      const judged = judgeRound(told, (lease) => ({
        renewedAt: holder.renewedAt(lease),
        goneAt: witness.goneAt(lease),
      }));
      for (const verdict of judged) if (isBroken(verdict)) console.log(JSON.stringify({ place, harm, verdict }));
      verdicts.push(...judged);
    }
  } finally {
    await holder.end();
  }
  return verdicts;
}

function isBroken({ beliefs: { client }, isExpired, isSignalled, isEarly, lateTurns }: Verdict): boolean {
  const isFalse = client.lieMs !== undefined || client.uncoveredMs !== undefined;
  return isFalse || isEarly || (isExpired && !isSignalled) || lateTurns > LATE_TURNS_MAX;
}

/** In how many trials somebody was let rely on what was over, or might have been. */
function count(
  verdicts: readonly Verdict[],
  name: BelieverName,
): { readonly lies: number; readonly uncovered: number } {
  return {
    lies: verdicts.filter(({ beliefs }) => beliefs[name].lieMs !== undefined).length,
    uncovered: verdicts.filter(({ beliefs }) => beliefs[name].uncoveredMs !== undefined).length,
  };
}

describe.skipIf(!requirePeer('quorate'))('a lease', () => {
  const cluster = useMembers('quorate', 1);

  it('is never relied on once it has expired, whatever happens to its holder', async () => {
    const [endpoint = ''] = cluster().endpoints;
    const witness = await LeaseWitness.start(endpoint, PREFIX);
    const startedAt = monotonicMs();
    const verdicts = (
      await Promise.all(Array.from({ length: HOLDERS }, (_, number) => rounds(endpoint, witness, number)))
    ).flat();
    witness.end();

    const expired = verdicts.filter(({ isExpired }) => isExpired);
    const counts = Object.fromEntries(believerNames.map((name) => [name, count(verdicts, name)])) as Record<
      BelieverName,
      ReturnType<typeof count>
    >;
    const late = Math.max(...verdicts.map(({ lateTurns }) => lateTurns));
    console.log(
      `${verdicts.length} trials in ${Math.round((monotonicMs() - startedAt) / 1_000)} s, ${expired.length} leases expired;`,
      `relied on too late (lies, uncovered) ${JSON.stringify(counts)}; signal after at most ${late} turns of the loop`,
    );
    expect(verdicts.filter(isBroken)).toEqual([]);
    // It was worth the trouble: leases were relied on, many were lost, and others would have been caught.
    expect(verdicts.filter(({ beliefs }) => beliefs.client.passes > 0).length).toBeGreaterThan(verdicts.length / 4);
    expect(expired.length).toBeGreaterThan(verdicts.length / 4);
    for (const name of ['twiceTheTtl', 'onceAndAHalf', 'untilTold'] as const) {
      expect(counts[name].lies, name).toBeGreaterThan(0);
      expect(counts[name].uncovered, name).toBeGreaterThan(0);
    }
    // Wrong by a fifth of a second: it takes many trials to meet it, and a member that is not quick makes it no lie.
    if (TRIALS >= 256) expect(counts.sinceTheReply.uncovered).toBeGreaterThan(0);
  });
});
