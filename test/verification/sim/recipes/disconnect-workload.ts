/**
 * The workload of `releaseOnDisconnect`. SDK processes hold leases with and without the option, while a proxy closes
 * one or all of their keepalive streams on one side or on both, and lets members learn of a close late.
 */
import { isQuorateError } from '../../../../client/index.ts';
import { streamOf } from '../../../../testing/virtual/draws.ts';
import { between, chance, pick } from '../workload/draw.ts';
import type { MakeWorkload, SdkDeps, Target } from '../world/workload-deps.ts';
import { sleep } from './deployment.ts';
import { CheckedLease } from './disconnect-checks.ts';
import { KeepaliveProxy } from './keepalive-proxy.ts';
import { type Process, ProcessPool } from './process-pool.ts';
import type { ProcessArgs } from './recipe-process.ts';

interface LeaseKind {
  readonly ttl: number;
  readonly graceMs: number;
  readonly outageGrace?: number;
}

/** The leases of each process. The long TTLs have no periodic renewal that could hide a missing binding. */
const LEASES: readonly LeaseKind[] = [
  { ttl: 600_000, graceMs: 200 },
  { ttl: 600_000, graceMs: 2_000 },
  { ttl: 8_000, graceMs: 500 },
  { ttl: 8_000, graceMs: Infinity },
];
/** A further lease in a third of the runs. */
const WITH_OUTAGE_GRACE: LeaseKind = { ttl: 600_000, graceMs: 500, outageGrace: 30_000 };
const CHECK_EVERY_MS = 50;
const NOTICE_LATE_MS_MAX = 4_000;
/** In the quiet phase, the time in which a client has noticed every broken stream and has bound its leases again. */
const SETTLE_MS = 20_000;
/** In the quiet phase, the time from a kill until all bound leases have ended. */
const HANDOVER_MS_MAX = 3_000;

export const makeDisconnectWorkload: MakeWorkload = (plan, deps) => {
  const sdk: SdkDeps = {
    counts: deps.sdk.counts,
    addressOf: (id) => deps.sdk.addressOf(id),
    begin(options) {
      const process = deps.sdk.begin(options);
      return { ...process, transport: new KeepaliveProxy(process.transport, () => deps.clock.now()) };
    },
  };
  const all: CheckedLease[] = [];
  const kinds = streamOf(plan.seed, 'outage grace').below(3) === 0 ? [...LEASES, WITH_OUTAGE_GRACE] : LEASES;
  const pool = new ProcessPool({ ...deps, sdk }, (args) => new Holder(args, kinds, all), false);
  return {
    start: () => pool.start(plan.recipeClients ?? 0, pick(deps.random, [5_000, 30_000])),
    quiet: () => pool.quiet(),
    async proveLive(targets) {
      (await pool.last()).holdLeases();
      await sleep(deps.clock, SETTLE_MS);
      await Promise.all([...pool.running.keys()].map((holder) => holder.proveHandover(targets)));
    },
    async judge() {
      for (const lease of all) lease.checkExpiry();
      return pool.findings.all;
    },
    get counts() {
      return pool.counts;
    },
  };
};

class Holder implements Process {
  readonly #args: ProcessArgs;
  readonly #proxy: KeepaliveProxy;
  readonly #kinds: readonly LeaseKind[];
  readonly #all: CheckedLease[];
  readonly #held = new Set<CheckedLease>();
  #isQuiet = false;

  constructor(args: ProcessArgs, kinds: readonly LeaseKind[], all: CheckedLease[]) {
    this.#kinds = kinds;
    this.#args = args;
    this.#proxy = args.process.transport as KeepaliveProxy;
    this.#all = all;
  }

  start(): void {
    this.holdLeases();
    void this.#injectCloses();
  }

  holdLeases(): void {
    this.#args.process.clock.defer(() => {
      for (const kind of this.#kinds) void this.#hold(kind);
    });
  }

  quiet(): void {
    this.#isQuiet = true;
  }

  /** Ends the process. Unless `isKilled`, its machine fails, and nothing closes its connections. */
  async end(isKilled: boolean): Promise<void> {
    this.quiet();
    if (isKilled) for (const stream of this.#proxy.intact) this.#proxy.closeMemberSide(stream, 0);
    this.#args.process.end();
  }

  /** Kills the process. If it renews through healthy members, its leases must end after their grace periods. */
  async proveHandover(targets: readonly Target[]): Promise<void> {
    const { deps, tally } = this.#args;
    const { open, renewals } = this.#proxy;
    const healthy = targets.map(({ id }) => deps.sdk.addressOf(id));
    const isServed = [...open].every(
      ({ address, inner, isOld }) => healthy.includes(address) && inner.isIntact && !isOld,
    );
    const isAnswered = renewals.every(({ stream, isAcknowledged }) => !open.has(stream) || isAcknowledged);
    const isBound = open.size > 0 && isServed && isAnswered;
    await this.end(true);
    await sleep(deps.clock, HANDOVER_MS_MAX);
    for (const held of this.#held) {
      // All processes are killed together, so a lease with an outage grace has no witness.
      if (held.lease.outage !== undefined) continue;
      if (!isBound || held.graceMs === Infinity || held.mayBeUnbound) continue;
      tally.add(`handovers checked after a kill${open.size > 1 ? ', with a spare stream' : ''}`);
      if (held.ending === undefined) held.report('late', `has outlived its process by ${HANDOVER_MS_MAX} ms`);
    }
  }

  /** Holds a lease, and a new one after each loss, until the process ends. */
  async #hold({ ttl, graceMs, outageGrace }: LeaseKind): Promise<void> {
    const { client, deps, process } = this.#args;
    const releaseOnDisconnect = graceMs < Infinity && { grace: graceMs };
    for (; ; await sleep(process.clock, CHECK_EVERY_MS)) {
      const requestedAtMs = deps.clock.now();
      const lease = await client.lease.grant({ ttl, releaseOnDisconnect, outageGrace }).catch((error: unknown) => {
        if (!isQuorateError(error)) throw error;
      });
      if (lease === undefined) continue;
      const held = new CheckedLease({ ...this.#args, proxy: this.#proxy, lease, graceMs, requestedAtMs });
      this.#all.push(held);
      this.#held.add(held);
      lease.signal.addEventListener('abort', () => {
        this.#held.delete(held);
        held.checkLoss();
      });
      for (; !lease.signal.aborted; await sleep(process.clock, CHECK_EVERY_MS)) held.checkHeld();
    }
  }

  async #injectCloses(): Promise<void> {
    const { deps, random, tally, process } = this.#args;
    const pauseMsMax = pick(random, [2_000, 6_000, 60_000]);
    for (;;) {
      await sleep(deps.clock, between(random, 0, pauseMsMax));
      if (this.#isQuiet) return;
      const fault = pick(random, ['one-sided closes', 'two-sided closes', 'late notices'] as const);
      const { intact } = this.#proxy;
      if (intact.length === 0) continue;
      for (const stream of chance(random, 50) ? intact : [pick(random, intact)]) {
        this.#proxy.closeMemberSide(stream, fault === 'late notices' ? between(random, 0, NOTICE_LATE_MS_MAX) : 0);
        if (fault !== 'one-sided closes') stream.inner.notifyIfBroken();
      }
      this.#proxy.isNextOld = chance(random, 25);
      deps.trace(`the proxy of ${process.name} injects one of its ${fault}`);
      tally.add(`keepalive ${fault}`);
    }
  }
}
