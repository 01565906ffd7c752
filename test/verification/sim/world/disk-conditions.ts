/**
 * Decides the latency and errors of each simulated disk. Disks are fast and reliable unless the plan has disk faults.
 */
import type { Random } from '../../../../server/lib/random.ts';
import type { NodeId } from '../../../../server/raft/types.ts';
import { EngineError } from '../../../../server/storage/engine/engine.ts';
import { between, chance, longTail, streamOf } from '../../../../testing/virtual/draws.ts';
import type { FaultCounts } from './fault-counts.ts';
import type { Plan } from '../plan/plan-types.ts';
import type { DiskBehavior, WriteMoment } from '../../../../testing/virtual/device.ts';

const BASE_MS = { write: 0.1, sync: 1.5, read: 0.2 } as const;
/** Probabilities and delays at fault strength 1. */
const WORST = { latencyShare: 0.05, latencyMs: 2000, slowReadShare: 0.3, readMs: 1000 } as const;

export class DiskConditions {
  readonly #plan: Plan;
  readonly #counts: FaultCounts;
  readonly #full = new Set<NodeId>();
  readonly #writeErrors = new Set<NodeId>();
  readonly #syncErrors = new Set<NodeId>();
  readonly #syncDelays = new Map<NodeId, () => number>();
  isFaulty = true;

  constructor(plan: Plan, counts: FaultCounts) {
    this.#plan = plan;
    this.#counts = counts;
  }

  setFull(id: NodeId, isFull: boolean): void {
    if (isFull) this.#full.add(id);
    else this.#full.delete(id);
  }

  /** Makes a disk slow or hung: each of its syncs takes `delayMs()` longer. */
  delaySyncs(id: NodeId, delayMs: () => number): void {
    this.#syncDelays.set(id, delayMs);
  }

  failNextWrite(id: NodeId): void {
    this.#writeErrors.add(id);
  }
  failNextSync(id: NodeId): void {
    this.#syncErrors.add(id);
  }

  /** Ends all disk faults. */
  heal(): void {
    this.isFaulty = false;
    this.#full.clear();
    this.#syncDelays.clear();
    this.#writeErrors.clear();
    this.#syncErrors.clear();
  }

  behaviorOf(id: NodeId, reached: (moment: WriteMoment) => void): DiskBehavior {
    const random = streamOf(this.#plan.seed, `disk ${id}`);
    return {
      writeMs: () => this.#latency(random, BASE_MS.write),
      syncMs: () => this.#latency(random, BASE_MS.sync) + (this.#syncDelays.get(id)?.() ?? 0),
      readMs: () => this.#readLatency(random),
      writeError: (needsSpace) => this.#writeError(id, needsSpace),
      syncError: () => this.#syncError(id),
      reached,
      readOvertaken: () => {
        // A healthy disk also reorders reads slightly, which does not count as a fault.
        if (this.isFaulty && this.#plan.faults.diskReadReorder !== undefined) this.#counts.add('diskReadReorder');
      },
    };
  }

  #latency(random: Random, baseMs: number): number {
    const base = between(random, baseMs / 2, 2 * baseMs);
    const strength = this.#plan.faults.diskLatency;
    if (!this.isFaulty || strength === undefined || !chance(random, strength * WORST.latencyShare)) return base;
    this.#counts.add('diskLatency');
    return base + longTail(random, 0, WORST.latencyMs);
  }

  #readLatency(random: Random): number {
    const strength = this.#plan.faults.diskReadReorder;
    if (!this.isFaulty || strength === undefined || !chance(random, WORST.slowReadShare)) return BASE_MS.read;
    return BASE_MS.read + between(random, 0, strength * WORST.readMs);
  }

  #writeError(id: NodeId, needsSpace: boolean): EngineError | undefined {
    if (needsSpace && this.#full.has(id)) {
      this.#counts.add('diskFull');
      return new EngineError('NO_SPACE', 'the simulated disk is full');
    }
    if (!this.#writeErrors.delete(id)) return undefined;
    this.#counts.add('diskWriteError');
    return new EngineError('IO', 'the simulated disk could not write');
  }

  #syncError(id: NodeId): EngineError | undefined {
    if (!this.#syncErrors.delete(id)) return undefined;
    this.#counts.add('diskSyncError');
    return new EngineError('IO', 'the simulated disk could not sync');
  }
}
