/** Records the cron processes and job starts of a run, and passes them to the cron checkers. */
import { checkCronLiveness } from '../../checkers/cron-liveness.ts';
import { checkSchedule, type CronContext } from '../../checkers/cron-checker.ts';
import type { FaultFreePeriod, CronInstance, CronStart } from '../../checkers/cron-record.ts';
import { cronHistoryFrom } from '../../checkers/cron-history.ts';
import { areMemberClocksSynchronized } from '../plan/draw-member-clocks.ts';
import { WALL_START } from '../../../../testing/virtual/process.ts';
import type { Plan } from '../plan/plan-types.ts';
import type { CronRecords, HeldRecords, Holding } from '../world/workload-deps.ts';
import { earlyMsMax } from './cron-early.ts';
import type { Findings } from './findings.ts';

const EXCLUSIVE = { mode: 'exclusive', weight: 1, capacity: 0 } as const;

export interface CronRunning {
  readonly start: CronStart;
  readonly holding: Holding;
}

export class CronRecorder {
  readonly #starts: CronStart[] = [];
  readonly #instances = new Map<string, { name: string; from: number; until: number }>();
  readonly #running = new Set<CronRunning>();
  calm: FaultFreePeriod | undefined;

  begins(name: string, at: number): void {
    this.#instances.set(name, { name, from: at, until: Infinity });
  }

  ends(name: string, at: number): void {
    const instance = this.#instances.get(name);
    if (instance !== undefined) instance.until = at;
    for (const run of this.#running) if (run.holding.process === name) this.#running.delete(run);
  }

  starts(start: Omit<CronStart, 'besides'>, holding: Holding, held: HeldRecords): CronRunning {
    const others = [...this.#running].filter((run) => run.start.schedule === start.schedule);
    const besides = others.filter((run) => held.isSurelyHeld(run.holding)).map((run) => run.start);
    const running = { start: { ...start, besides }, holding };
    this.#starts.push(running.start);
    this.#running.add(running);
    return running;
  }

  over(running: CronRunning): void {
    this.#running.delete(running);
  }

  /** Runs the cron checkers. All processes and their leases must have ended. */
  judge(
    plan: Plan,
    { cron, held }: { readonly cron: CronRecords; readonly held: HeldRecords },
    findings: Findings,
  ): void {
    const instances = [...this.#instances.values()];
    for (const schedule of new Set(cron.writes.map((write) => write.schedule))) {
      const history = cronHistoryFrom(
        schedule,
        cron.writes.filter((write) => write.schedule === schedule),
      );
      const starts = this.#starts.filter((start) => start.schedule === schedule);
      const context = contextOf(plan, instances, held, schedule);
      for (const { checker, message } of checkSchedule(history, starts, context)) findings.add(checker, message);
      if (this.calm === undefined || !areMemberClocksSynchronized(plan)) continue;
      for (const message of checkCronLiveness(history, starts, instances, this.calm))
        findings.add('cron-idle', message);
    }
    const left = leftIn(cron);
    if (left.length > 0) findings.add('cron-left', `keys of ended instances remain: ${left.join()}`);
  }
}

function contextOf(plan: Plan, instances: readonly CronInstance[], held: HeldRecords, schedule: string): CronContext {
  return {
    earlyMs(by, at) {
      if (!areMemberClocksSynchronized(plan)) return undefined;
      const startedAt = instances.find(({ name }) => name === by)?.from ?? WALL_START;
      return earlyMsMax(plan.faults.clockRate ?? 0, { clusterAgeMs: at - WALL_START, processAgeMs: at - startedAt });
    },
    wasTaken(slot, overlap, from, to) {
      const lock = `\0cron/${schedule}${overlap === 'allow' ? ` ${new Date(slot).toISOString()}` : ''}`;
      return held.wasTaken([lock], EXCLUSIVE, from - WALL_START, to - WALL_START);
    },
  };
}

/** Returns the remaining `live/` keys, each of which marks a slot as running. */
function leftIn({ writes }: CronRecords): readonly string[] {
  const live = new Set<string>();
  for (const { schedule, key, value } of writes) {
    if (!key.startsWith('live/')) continue;
    if (value === undefined) live.delete(`${schedule} ${key}`);
    else live.add(`${schedule} ${key}`);
  }
  return [...live];
}
