/** Tests the pool of leases that a client's grants share, on a manual clock. */
import { describe, expect, it } from 'vitest';
import type { Lease, Leases } from '../../../../client/api/lease.ts';
import { LeasePool } from '../../../../client/recipes/runtime/lease-pool.ts';
import { QuorateError } from '../../../../client/index.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { codeOf } from '../../../harness/error-codes.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';

class Setup {
  readonly clock = new VirtualClock();
  readonly random = seededRandom(1);
  readonly revoked: number[] = [];
  /** The lease requests so far, each with its timeout and a function that completes it. */
  readonly requests: {
    readonly timeout: number | undefined;
    readonly answer: (lease: Lease | QuorateError) => void;
  }[] = [];
  readonly pool: LeasePool;

  constructor() {
    const leases: Pick<Leases, 'grant'> = {
      grant: ({ timeout }) =>
        new Promise((resolve, reject) => {
          const answer = (lease: Lease | QuorateError): void =>
            lease instanceof QuorateError ? reject(lease) : resolve(lease);
          this.requests.push({ timeout, answer });
        }),
    };
    this.pool = new LeasePool(leases, this, 5_000);
  }

  readonly lease = (number: number): Lease => {
    const giveUp = async (): Promise<void> => void this.revoked.push(number);
    return { state: 'held', assertAlive: () => undefined, giveUp, discard: giveUp } as unknown as Lease;
  };
}

describe('LeasePool (shares leases among the locks of a client)', () => {
  it('shares one LeaseGrant request among callers, each with its own timeout', async () => {
    const setup = new Setup();
    const { clock, pool, requests } = setup;
    const shortWait = codeOf(pool.take({ ttl: 10_000 }, 50, undefined));
    const longTimeout = codeOf(pool.take({ ttl: 10_000 }, 1_000, undefined));
    await clock.advance(60);
    expect(await shortWait).toBe('DEADLINE_EXCEEDED');
    requests[0]?.answer(setup.lease(1));
    await clock.advance(1);
    expect(await longTimeout).toBe('ok');
    expect(requests.map(({ timeout }) => timeout)).toEqual([5_000]);
  });

  it("reuses an existing lease at once, without starting a timer for the caller's timeout", async () => {
    const { clock, pool, requests, lease } = new Setup();
    const first = pool.take({ ttl: 10_000 }, 50, undefined);
    requests[0]?.answer(lease(1));
    await first;
    const second = pool.take({ ttl: 10_000 }, 50, undefined);
    expect(clock.pendingTimers).toBe(0);
    expect((await second).lease).toBe((await first).lease);
  });

  it('leaves no timer after a failed LeaseGrant, and sends a new request for the next caller', async () => {
    const setup = new Setup();
    const { clock, pool, requests } = setup;
    const first = codeOf(pool.take({ ttl: 10_000 }, 1_000, undefined));
    requests[0]?.answer(new QuorateError('LEASE_TTL_TOO_LARGE'));
    await clock.advance(1);
    expect(await first).toBe('LEASE_TTL_TOO_LARGE');
    expect(clock.pendingTimers).toBe(0);
    const second = codeOf(pool.take({ ttl: 10_000 }, 1_000, undefined));
    requests[1]?.answer(setup.lease(2));
    await clock.advance(1);
    expect(await second).toBe('ok');
  });

  it('retries LeaseGrant after transient errors only while a caller is waiting', async () => {
    const { clock, pool, requests, lease } = new Setup();
    const taking = codeOf(pool.take({ ttl: 10_000 }, Infinity, undefined));
    for (const code of ['NO_LEADER', 'SESSION_EXPIRED', 'LEASE_LOST'] as const) {
      requests.at(-1)?.answer(new QuorateError(code));
      await clock.advance(1_000);
    }
    requests[3]?.answer(lease(1));
    await clock.advance(1);
    expect(await taking).toBe('ok');
    const shortWait = codeOf(pool.take({ ttl: 5_000 }, 50, undefined));
    await clock.advance(50);
    expect(await shortWait).toBe('DEADLINE_EXCEEDED');
    requests[4]?.answer(new QuorateError('NO_LEADER'));
    await clock.advance(60_000);
    expect(requests).toHaveLength(5);
  });

  it('revokes an idle lease after one TTL, or at once to free a lock whose release is unconfirmed', async () => {
    const setup = new Setup();
    const { clock, pool, requests, revoked } = setup;
    const taking = pool.take({ ttl: 10_000 }, 1_000, undefined);
    requests[0]?.answer(setup.lease(1));
    const use = await taking;
    use.end(true);
    await clock.advance(9_999);
    expect(revoked).toEqual([]);
    await clock.advance(1);
    expect(revoked).toEqual([1]);
    const again = pool.take({ ttl: 10_000 }, 1_000, undefined);
    requests[1]?.answer(setup.lease(2));
    (await again).end(false);
    await clock.advance(0);
    expect(revoked).toEqual([1, 2]);
  });

  it('shares one lease among at most 900 callers, and requests a second lease for the next caller', async () => {
    const setup = new Setup();
    const { clock, pool, requests, revoked } = setup;
    const takings = Array.from({ length: 901 }, () => pool.take({ ttl: 10_000 }, 1_000, undefined));
    expect(requests.length).toBe(2);
    for (const [place, { answer }] of requests.entries()) answer(setup.lease(place + 1));
    for (const use of await Promise.all(takings)) use.end(true);
    await clock.advance(0);
    pool.close();
    expect(revoked).toEqual([1, 2]);
    expect(clock.pendingTimers).toBe(0);
  });

  it('reuses the leases of earlier bursts, although each still has a user', async () => {
    const setup = new Setup();
    for (let burst = 0; burst < 10; burst += 1) {
      const takings = Array.from({ length: 1_000 }, () => setup.pool.take({ ttl: 10_000 }, 1_000, undefined));
      for (const [place, { answer }] of setup.requests.entries()) answer(setup.lease(place + 1));
      for (const use of (await Promise.all(takings)).slice(1, -1)) use.end(true);
    }
    expect(setup.requests.length).toBe(2);
  });

  it('keeps at most 8 unused leases for at most a minute, and shares one among TTLs of the same second', async () => {
    const setup = new Setup();
    for (let step = 1; step <= 200; step += 1) {
      const taking = setup.pool.take({ ttl: 3_600_000 + 100 * step }, 1_000, undefined);
      setup.requests.at(-1)?.answer(setup.lease(setup.requests.length));
      (await taking).end(true);
    }
    await setup.clock.advance(0);
    expect([setup.requests.length, setup.revoked.length]).toEqual([20, 12]);
    await setup.clock.advance(60_000);
    expect(setup.revoked.length).toBe(20);
  });
});
