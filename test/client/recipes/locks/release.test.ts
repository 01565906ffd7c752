/** Tests the release of grants while the cluster does not respond. */
import { getEventListeners } from 'node:events';
import { describe, expect, it } from 'vitest';
import { GrantNotices } from '../../../../client/calls/session/grant-notices.ts';
import type { Lease } from '../../../../client/api/lease.ts';
import type { Caller } from '../../../../client/calls/caller.ts';
import { Grant } from '../../../../client/recipes/locks/grant.ts';
import { type ReleaseDeps, releaseAbandoned } from '../../../../client/recipes/locks/release.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import type { LeaseUse } from '../../../../client/recipes/runtime/lease-pool.ts';
import { type ErrorCode, QuorateError } from '../../../../client/index.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { codeOf } from '../../../harness/error-codes.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';

type Answer = ErrorCode | boolean;

/** A fake cluster with scripted responses to release requests, and a lease that stays alive. */
class Setup {
  readonly ends: boolean[] = [];
  readonly clock = new VirtualClock();
  releases = 0;
  /** The number of polls for the loss of the grant. */
  awaits = 0;
  leaseState = 'held';
  readonly lease: Lease;
  readonly #answers: Answer[];

  constructor(...answers: readonly Answer[]) {
    this.#answers = [...answers];
    this.lease = {
      ttlMs: 10_000,
      signal: new AbortController().signal,
      proveAlive: () => () => true,
    } as unknown as Lease;
    Object.defineProperty(this.lease, 'state', { get: () => this.leaseState });
  }

  readonly caller = {
    call: ({ kind }: { readonly kind: string }) => {
      if (kind === 'grantAwait') this.awaits += 1;
      if (kind !== 'grantRelease') return new Promise(() => undefined);
      this.releases += 1;
      const answer = this.#answers.shift();
      if (answer === undefined) return new Promise(() => undefined);
      return typeof answer === 'string' ? Promise.reject(new QuorateError(answer)) : Promise.resolve(answer);
    },
  } as unknown as Caller;

  get deps(): ReleaseDeps {
    return { caller: this.caller, clock: this.clock, random: seededRandom(1) };
  }

  get use(): LeaseUse {
    return { lease: this.lease, isRetired: false, end: (isClean) => this.ends.push(isClean) };
  }

  grant(): Grant {
    const { deps, use } = this;
    return new Grant({
      deps: { ...deps, notices: new GrantNotices(), logger: silentLogger },
      use,
      names: [Buffer.from('n')],
      attempt: 'a',
      token: 1,
      slots: [],
      change: 1,
      values: { keys: [], entries: [] },
      lockDelay: 0,
      tracer: undefined,
      keep: undefined,
    });
  }
}

describe('releasing a lock', () => {
  it('is retried with backoff in the background after release() times out', async () => {
    const setup = new Setup('DEADLINE_EXCEEDED', 'DEADLINE_EXCEEDED', 'SESSION_EXPIRED', true);
    expect(await codeOf(setup.grant().release({ timeout: 1 }))).toBe('DEADLINE_EXCEEDED');
    // The retry comes after a short backoff, not immediately.
    await setup.clock.advance(0);
    expect(setup.releases).toBeLessThan(4);
    await setup.clock.advance(50 + 100 + 200);
    expect([setup.releases, setup.ends]).toEqual([4, [true]]);
  });

  it('is retried if the request is rejected with the overload error TOO_MANY_WAITING', async () => {
    const setup = new Setup('TOO_MANY_WAITING', 'TOO_MANY_WAITING', true);
    void releaseAbandoned(setup.deps, 'a', setup.use);
    await setup.clock.advance(50 + 100);
    expect([setup.releases, setup.ends]).toEqual([3, [true]]);
  });

  it.each(['PERMISSION_DENIED', 'AUTHENTICATION_FAILED', 'CORRUPT', 'SEQUENCE_SETTLED', 'UNRECOGNIZED'] as const)(
    'is retried after %s, with a backoff of up to half the TTL',
    async (code) => {
      const setup = new Setup(...Array.from({ length: 10 }, () => code), true);
      await releaseAbandoned(setup.deps, 'a', setup.use);
      await setup.clock.advance(10_000);
      expect(setup.releases).toBeLessThan(7);
      await setup.clock.advance(32_000);
      expect([setup.releases, setup.ends]).toEqual([11, [false]]);
    },
  );

  it('sends no request if the lease is already lost', async () => {
    const setup = new Setup('DEADLINE_EXCEEDED', true);
    setup.leaseState = 'lost';
    await releaseAbandoned(setup.deps, 'a', setup.use);
    expect([setup.releases, setup.ends]).toEqual([0, [false]]);
  });

  it('is not retried after the client is closed', async () => {
    const setup = new Setup('CLOSED', true);
    await releaseAbandoned(setup.deps, 'a', setup.use);
    expect([setup.releases, setup.ends]).toEqual([1, [false]]);
  });

  it("removes the lock's abort listener from the shared lease", async () => {
    const setup = new Setup(true);
    const { signal } = setup.lease;
    const grant = setup.grant();
    expect(getEventListeners(signal, 'abort')).toHaveLength(1);
    await grant.release();
    expect(getEventListeners(signal, 'abort')).toHaveLength(0);
  });

  it('within 100 ms of acquiring it means that the client never starts to watch for its loss', async () => {
    const setup = new Setup(true);
    const grant = setup.grant();
    await setup.clock.advance(99);
    await grant.release();
    await setup.clock.advance(60_000);
    expect(setup.awaits).toBe(0);
    setup.grant();
    await setup.clock.advance(100);
    expect(setup.awaits).toBe(1);
  });
});
