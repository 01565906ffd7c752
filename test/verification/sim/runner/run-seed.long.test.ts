import { describe, expect, it } from 'vitest';
import { runs } from '../../../harness/seed.ts';
import { runPlan, runSeed, SimDisk } from '../bundled.ts';
import { drawPlan } from '../plan/draw-plan.ts';
import { FAULT_KINDS, type FaultKind, type Plan } from '../plan/plan-types.ts';

/** A seed whose run has few events. */
const SMALL_SEED = 11;
const REPEATED_SEEDS = runs({ always: 2, nightly: 12 });
/** Each of these runs enables a third of the fault kinds. */
const MIXED_RUNS = runs({ always: 9, nightly: 36 });
const FAULT_RUNS_MAX = MIXED_RUNS + 50;

/** Returns the seed's plan with a fault phase of only 5 s. */
function shortPlan(seed: number, changes: Partial<Plan> = {}): Plan {
  return { ...drawPlan(seed), faultyMs: 5000, ...changes };
}

describe('a simulator run', () => {
  it('is deterministic, with or without tracing, and differs between seeds', async () => {
    const hashes = new Set<string>();
    for (let seed = 1; seed <= REPEATED_SEEDS; seed += 1) {
      const lines: string[] = [];
      const once = await runPlan(shortPlan(seed));
      const again = await runPlan(shortPlan(seed), { trace: (line) => lines.push(line) });
      expect(again).toEqual(once);
      expect(once.violation).toBeUndefined();
      expect(lines.length).toBeGreaterThan(100);
      hashes.add(once.traceHash);
    }
    expect(hashes.size).toBe(REPEATED_SEEDS);
  });

  it('derives its configuration from the seed', async () => {
    const { plan } = await runSeed(SMALL_SEED);
    expect(plan).toEqual(drawPlan(SMALL_SEED));
  });

  it('produces a readable trace', async () => {
    const lines: string[] = [];
    const plan = shortPlan(2, { faultyMs: 20_000, faults: { crash: 1, gracefulStop: 0.5 } });
    await runPlan(plan, { trace: (line) => lines.push(line) });
    const parts = [
      /^\d+\.\d{4}s m1 starts$/,
      /m\d crashes/,
      /is asked to stop$/,
      /m\d -> m\d appendRequest term=\d+ prev/,
    ];
    expect(parts.filter((part) => !lines.some((line) => part.test(line)))).toEqual([]);
  });
});

describe('over several simulator runs', () => {
  it('every kind of fault occurs and no check fails', async () => {
    const happened = new Map(FAULT_KINDS.map((kind) => [kind, 0]));
    const shape: Partial<Plan> = { faultyMs: 7000, voters: 3, clients: 6, heartbeatMs: 50, electionMs: 250 };
    const missing = (): FaultKind[] => FAULT_KINDS.filter((kind) => happened.get(kind) === 0);
    for (let run = 0; run < (missing().length === 0 ? MIXED_RUNS : FAULT_RUNS_MAX); run += 1) {
      const seed = 100 + run;
      // Further runs enable the kinds that have not occurred. Cutting a snapshot also needs a member that lags far behind.
      const kinds: readonly FaultKind[] =
        run < MIXED_RUNS
          ? FAULT_KINDS.filter((_, place) => (seed + place) % 3 === 0)
          : [...missing(), 'partitionSymmetric', 'crash'];
      const faults = Object.fromEntries(kinds.map((kind) => [kind, 0.8]));
      const result = await runPlan({
        ...drawPlan(seed),
        ...shape,
        faults,
        snapshotCount: 5,
        snapshotCatchUpEntries: 2,
      });
      expect({ seed, violation: result.violation }).toEqual({ seed, violation: undefined });
      for (const kind of FAULT_KINDS) {
        if (!kinds.includes(kind)) expect({ kind, count: result.faults[kind] }).toEqual({ kind, count: 0 });
        happened.set(kind, (happened.get(kind) ?? 0) + result.faults[kind]);
      }
    }
    expect(missing()).toEqual([]);
  });
});

/** A broken disk that, from its 20th sync on, reports success without making anything durable. */
class SyncIgnoringDisk extends SimDisk {
  constructor(...parts: ConstructorParameters<typeof SimDisk>) {
    super(...parts);
    const syncRange = this.log.syncRange.bind(this.log);
    let syncs = 0;
    this.log.syncRange = (...range) => {
      syncs += 1;
      if (syncs < 20) syncRange(...range);
    };
  }
}

describe('a violation injected into the simulator', () => {
  it('is reported for a disk that ignores syncs', async () => {
    const plan = shortPlan(3, { voters: 3, faults: {} });
    const { violation } = await runPlan(plan, {
      diskOf: (id, ...parts) => (id === 2n ? new SyncIgnoringDisk(...parts) : new SimDisk(...parts)),
    });
    expect(violation?.checker).toMatch(/^(append|vote)-durable$/);
  });

  it('is reported for a workload that never completes', async () => {
    const { violation } = await runPlan(shortPlan(3, { faults: {} }), {
      makeWorkload: () => ({
        start: () => undefined,
        quiet: () => undefined,
        proveLive: () => new Promise(() => undefined),
        judge: async () => [],
        counts: {},
      }),
    });
    expect(violation?.checker).toBe('liveness');
  });

  it('is reported if the history checker of the workload fails', async () => {
    const { violation } = await runPlan(shortPlan(3, { faults: {} }), {
      makeWorkload: () => ({
        start: () => undefined,
        quiet: () => undefined,
        proveLive: async () => undefined,
        judge: async () => [{ checker: 'mine', message: 'found' }],
        counts: {},
      }),
    });
    expect(violation).toMatchObject({ checker: 'mine', message: 'found' });
  });

  it('is reported for an event that throws', async () => {
    const { violation } = await runPlan(shortPlan(3, { faults: {} }), {
      makeWorkload: (_plan, { clock }) => ({
        start: () => {
          clock.setTimer(() => {
            throw new RangeError('nobody expects it');
          }, 10);
        },
        quiet: () => undefined,
        proveLive: async () => undefined,
        judge: async () => [],
        counts: {},
      }),
    });
    expect(violation?.checker).toBe('exception');
    expect(violation?.message).toContain('nobody expects it');
  });
});
