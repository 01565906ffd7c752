/** Tests the backoff of a candidate that repeatedly loses its place in the queue, on a manual clock. */
import { describe, expect, it } from 'vitest';
import { Requests } from '../../../../client/api/requests.ts';
import type { DroppedCalls } from '../../../../client/calls/dropped-calls.ts';
import { GrantNotices } from '../../../../client/calls/session/grant-notices.ts';
import type { Lease } from '../../../../client/api/lease.ts';
import { LeaseLocks } from '../../../../client/api/lease-revoker.ts';
import type { ObserveStream } from '../../../../client/calls/stream/observe-stream.ts';
import type { Caller } from '../../../../client/calls/caller.ts';
import { BACKOFF_CAP_MS } from '../../../../client/core/backoff.ts';
import { CrowdLimits } from '../../../../client/recipes/locks/crowd-limits.ts';
import { LoadControl } from '../../../../client/core/load-control.ts';
import { Admission } from '../../../../client/recipes/runtime/admission.ts';
import { Election } from '../../../../client/recipes/elections/election.ts';
import { RunningTasks } from '../../../../client/recipes/supervision/running-tasks.ts';
import { LeasePool } from '../../../../client/recipes/runtime/lease-pool.ts';
import { QuorateError } from '../../../../client/index.ts';
import { TokenMonitor } from '../../../../client/core/token-monitor.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import type { AcquireResponse } from '../../../../client/wire/grant-wire.ts';
import type { Request } from '../../../../client/wire/request.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { codeOf } from '../../../harness/error-codes.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';

const LATENCY_MS = 1;

class Setup {
  readonly clock = new VirtualClock();
  readonly random = seededRandom(7);
  /** The time of each campaign. */
  readonly campaigns: number[] = [];
  /** How many initial calls fail with TOO_MANY_WAITING. */
  refusals = 0;
  /** How many campaigns lose their place in the queue before one is granted. */
  losses = Infinity;
  readonly election: Election;

  constructor() {
    const caller: Caller = {
      call: (request) => this.#answer(request),
      writes: { begun: 0, unknownOutcomes: 0, settled: () => undefined },
      close: async () => undefined,
    };
    const pool = new LeasePool({ grant: async () => lease() }, this, 5_000);
    const name = Buffer.from('election/n');
    const deps = {
      caller,
      notices: new GrantNotices(),
      dropped: {} as DroppedCalls,
      crowds: new CrowdLimits(this.clock),
      admission: new Admission({ clock: this.clock, load: new LoadControl(), dropped: {} as DroppedCalls }),
      state: () => 'connected' as const,
      pool,
      clock: this.clock,
      random: this.random,
      logger: silentLogger,
      timeoutMs: 5_000,
      tokenMonitor: new TokenMonitor(silentLogger),
      cachedLocks: { count: 0 },
      observers: { count: 0 },
      instance: 'test',
      tasks: new RunningTasks(),
      requests: new Requests(undefined),
    };
    this.election = new Election(
      deps,
      name,
      () => undefined as unknown as ObserveStream,
      () => new Promise(() => undefined),
    );
  }

  #answer<Answer>({ kind }: Request<unknown>): Promise<Answer> {
    if (kind === 'grantAcquire' && this.refusals > 0) {
      this.refusals -= 1;
      return Promise.reject(new QuorateError('TOO_MANY_WAITING'));
    }
    if (kind === 'grantAcquire') this.campaigns.push(this.clock.now());
    const token = this.campaigns.length > this.losses ? 9 : 0;
    const place: AcquireResponse = { place: 1, token, slots: [], change: 1, holder: '' };
    return new Promise((resolve, reject) => {
      this.clock.setTimer(() => {
        if (kind === 'grantAwait') reject(new QuorateError('GRANT_NOT_FOUND'));
        else resolve((kind === 'grantRelease' ? true : place) as Answer);
      }, LATENCY_MS);
    });
  }

  /** The delay between each failed campaign and the next one. */
  get pauses(): readonly number[] {
    return this.campaigns.slice(1).map((at, index) => at - (this.campaigns[index] ?? 0) - 2 * LATENCY_MS);
  }
}

function lease(): Lease {
  const { signal } = new AbortController();
  return {
    id: 1n,
    signal,
    state: 'held',
    locks: new LeaseLocks(),
    hasLapsedSince: () => false,
    assertAlive: () => undefined,
    proveAlive: () => () => true,
    giveUp: async () => undefined,
  } as unknown as Lease;
}

describe('an election candidate that is repeatedly dropped from the wait queue', () => {
  it('retries with jittered exponential backoff of at most a second', async () => {
    const setup = new Setup();
    const aborter = new AbortController();
    const leading = codeOf(setup.election.lead(() => undefined, { signal: aborter.signal }));
    await setup.clock.advance(60_000);
    const { pauses } = setup;
    // At the maximum backoff, each pause is about half a second.
    expect(pauses.length).toBeGreaterThan(60);
    expect(pauses.length).toBeLessThan(200);
    expect(Math.max(...pauses)).toBeLessThanOrEqual(BACKOFF_CAP_MS);
    for (const [place, limit] of [50, 100, 200, 400, 800].entries()) expect(pauses[place]).toBeLessThanOrEqual(limit);
    expect(new Set(pauses.slice(10)).size).toBeGreaterThan(20);
    aborter.abort();
    await setup.clock.advance(0);
    expect(await leading).toBe('CANCELED');
  });

  it('keeps campaigning until it is elected', async () => {
    const setup = new Setup();
    setup.losses = 3;
    setup.refusals = 2;
    const leading = setup.election.lead((term) => term.token);
    await setup.clock.advance(1_000);
    expect(await leading).toBe(9);
    expect(setup.campaigns).toHaveLength(4);
  });
});
