/**
 * Tests leases in processes that are blocked, suspended or partitioned. The client must never report an expired lease
 * as valid, and must abort its signal as soon as the event loop runs again. As controls, the same checker must catch
 * policies with common bugs.
 *
 * A trial is one lease under one set of faults. QUORATE_RUNS sets the number of trials (default 64; 512 take 2.5
 * minutes), and QUORATE_SEED the seed.
 */
import { describe, expect, it } from 'vitest';
import { monotonicMs } from '../../harness/monotonic.ts';
import { requirePeer, useMembers } from '../../harness/etcd.ts';
import { type PolicyName, policyNames } from './lease-safety/lease-policies.ts';
import { drawFaultPlan } from './lease-safety/fault-plan.ts';
import { HolderProcess } from './lease-safety/holder-process.ts';
import { checkRound, LATE_ITERATIONS_MAX, type Verdict } from './lease-safety/checker.ts';
import { LeaseObserver } from './lease-safety/lease-observer.ts';
import { seededRandom } from '../../../server/lib/random.ts';
import { firstSeed, runs } from '../../harness/seed.ts';

const TRIALS = runs({ always: 64, nightly: 512 });
const SEED = firstSeed();
const HOLDERS = 4;
const LEASES = 8;
const ROUNDS = Math.ceil(TRIALS / HOLDERS / LEASES);
const TTL_MS = 2_000;
/** The prefix of the keys that the holders attach to their leases. */
const PREFIX = 'held/';

async function rounds(endpoint: string, observer: LeaseObserver, number: number): Promise<readonly Verdict[]> {
  const verdicts: Verdict[] = [];
  const holder = await HolderProcess.start(endpoint, {
    renewer: number % 2 === 0 ? 'loop' : 'worker',
    isFar: number >= HOLDERS / 2,
  });
  try {
    for (let round = 0; round < ROUNDS; round += 1) {
      const place = round * HOLDERS + number;
      const plan = drawFaultPlan(place, TTL_MS, seededRandom(SEED * 1_000_003 + place));
      const received = await holder.round(plan, LEASES, TTL_MS);
      const checked = checkRound(received, (lease) => ({
        renewedAt: holder.renewedAt(lease),
        goneAt: observer.goneAt(lease),
      }));
      for (const verdict of checked) if (isBroken(verdict)) console.log(JSON.stringify({ place, plan, verdict }));
      verdicts.push(...checked);
    }
  } finally {
    await holder.end();
  }
  return verdicts;
}

function isBroken({ results: { client }, isExpired, isSignalled, isEarly, lateIterations }: Verdict): boolean {
  const isFalse = client.afterExpiryMs !== undefined || client.uncoveredMs !== undefined;
  return isFalse || isEarly || (isExpired && !isSignalled) || lateIterations > LATE_ITERATIONS_MAX;
}

/** Counts the trials in which a policy relied on a lease that had expired, or could have. */
function count(
  verdicts: readonly Verdict[],
  name: PolicyName,
): { readonly usesAfterExpiry: number; readonly uncovered: number } {
  return {
    usesAfterExpiry: verdicts.filter(({ results }) => results[name].afterExpiryMs !== undefined).length,
    uncovered: verdicts.filter(({ results }) => results[name].uncoveredMs !== undefined).length,
  };
}

describe.skipIf(!requirePeer('quorate'))('a lease', () => {
  const cluster = useMembers('quorate', 1);

  it('is never reported as alive after it has expired, under random faults of its holder', async () => {
    const [endpoint = ''] = cluster().endpoints;
    const observer = await LeaseObserver.start(endpoint, PREFIX);
    const startedAt = monotonicMs();
    const verdicts = (
      await Promise.all(Array.from({ length: HOLDERS }, (_, number) => rounds(endpoint, observer, number)))
    ).flat();
    observer.end();

    const expired = verdicts.filter(({ isExpired }) => isExpired);
    const counts = Object.fromEntries(policyNames.map((name) => [name, count(verdicts, name)])) as Record<
      PolicyName,
      ReturnType<typeof count>
    >;
    const late = Math.max(...verdicts.map(({ lateIterations }) => lateIterations));
    console.log(
      `${verdicts.length} trials in ${Math.round((monotonicMs() - startedAt) / 1_000)} s, ${expired.length} leases expired;`,
      `relied on too late (after expiry, uncovered) ${JSON.stringify(counts)}; signal after at most ${late} turns of the loop`,
    );
    expect(verdicts.filter(isBroken)).toEqual([]);
    // The run was meaningful: leases were used, many were lost, and the buggy policies were caught.
    expect(verdicts.filter(({ results }) => results.client.passes > 0).length).toBeGreaterThan(verdicts.length / 4);
    expect(expired.length).toBeGreaterThan(verdicts.length / 4);
    for (const name of ['twiceTheTtl', 'onceAndAHalf', 'untilNotified'] as const) {
      expect(counts[name].usesAfterExpiry, name).toBeGreaterThan(0);
      expect(counts[name].uncovered, name).toBeGreaterThan(0);
    }
    // This policy is only 200 ms late. That needs many trials to show, and a slow expiry hides it from `goneAt`.
    if (TRIALS >= 256) expect(counts.sinceTheReply.uncovered).toBeGreaterThan(0);
  });
});
