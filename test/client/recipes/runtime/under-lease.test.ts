import { expect, it } from 'vitest';
import type { LeasePool } from '../../../../client/recipes/runtime/lease-pool.ts';
import { underLease, underSharedLease } from '../../../../client/recipes/runtime/under-lease.ts';
import { isQuorateError, QuorateError } from '../../../../client/index.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';

it("underLease (aborts a call on lease loss) reuses the lease's AbortSignal if the call has none", async () => {
  const { signal } = new AbortController();
  expect(await underLease({ signal }, undefined, async (passed) => passed)).toBe(signal);
});

it('a call that needs a lease times out instead of retrying forever if no lease is confirmed alive', async () => {
  const clock = new VirtualClock();
  let attempts = 0;
  const take: LeasePool['take'] = async () => {
    attempts += 1;
    // Guard against a retry loop without backoff, which would keep the virtual clock from advancing.
    if (attempts > 1_000) throw new Error('it asks without end');
    throw new QuorateError('LEASE_AT_RISK');
  };
  const deps = { pool: { take } as unknown as LeasePool, clock, random: seededRandom(1) };
  const ended = underSharedLease(deps, { terms: { ttl: 10_000 }, timeout: 400 }, async () => 'done').catch(
    (error: unknown) => error,
  );
  await clock.advance(400);
  const error = await ended;
  expect(isQuorateError(error, 'DEADLINE_EXCEEDED') && error.outcome).toBe('notApplied');
});
