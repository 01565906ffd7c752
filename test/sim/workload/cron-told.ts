/** What the instances of the schedules of a run saw, and the judgement of it. */
import { checkCalm } from '../../checkers/cron-calm.js';
import { checkSchedule, type CronContext } from '../../checkers/cron-checker.js';
import type { CronCalm, CronInstance, CronStart } from '../../checkers/cron-record.js';
import { storyFrom } from '../../checkers/cron-story.js';
import { areMemberClocksSynchronized } from '../plan/draw-member-clocks.js';
import { WALL_START } from '../world/member-clock.js';
import type { Plan } from '../plan/plan-types.js';
import type { CronRecords, HeldRecords, Holding } from '../world/workload-ports.js';
import type { Findings } from './findings.js';

/** Of two members' clocks, and of a slot that is taken up as it comes. */
const EARLY_MS = 50;
/** By how much a clock of the SDK may differ from that of a member at most, and that one from the true time at full strength. */
const DRIFT = 0.011;
const MEMBER_DRIFT = 0.1;
const EXCLUSIVE = { mode: 'exclusive', weight: 1, capacity: 0 } as const;

export interface CronRunning {
  readonly start: CronStart;
  readonly holding: Holding;
}

export class CronTold {
  readonly #starts: CronStart[] = [];
  readonly #instances = new Map<string, { name: string; from: number; until: number }>();
  readonly #running = new Set<CronRunning>();
  calm: CronCalm | undefined;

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

  /** When all instances have ended, and their leases. */
  judge(
    plan: Plan,
    { cron, held }: { readonly cron: CronRecords; readonly held: HeldRecords },
    findings: Findings,
  ): void {
    const instances = [...this.#instances.values()];
    for (const schedule of new Set(cron.writes.map((write) => write.schedule))) {
      const story = storyFrom(
        schedule,
        cron.writes.filter((write) => write.schedule === schedule),
      );
      const starts = this.#starts.filter((start) => start.schedule === schedule);
      const context = contextOf(plan, instances, held, schedule);
      for (const { checker, message } of checkSchedule(story, starts, context)) findings.add(checker, message);
      if (this.calm === undefined || !areMemberClocksSynchronized(plan)) continue;
      for (const message of checkCalm(story, starts, instances, this.calm)) findings.add('cron-idle', message);
    }
    const left = leftIn(cron);
    if (left.length > 0) findings.add('cron-left', `of instances that are gone there is ${left.join()}`);
  }
}

function contextOf(plan: Plan, instances: readonly CronInstance[], held: HeldRecords, schedule: string): CronContext {
  return {
    earlyMs(by, at) {
      if (!areMemberClocksSynchronized(plan)) return undefined;
      // What a member has said of the time is as old as the process at most, and its clock has gone on from there.
      const ageMs = at - (instances.find(({ name }) => name === by)?.from ?? WALL_START);
      return EARLY_MS + (DRIFT + MEMBER_DRIFT * (plan.faults.clockRate ?? 0)) * ageMs;
    },
    wasTaken(slot, overlap, from, to) {
      const lock = `\0cron/${schedule}${overlap === 'allow' ? ` ${new Date(slot).toISOString()}` : ''}`;
      return held.wasTaken([lock], EXCLUSIVE, from - WALL_START, to - WALL_START);
    },
  };
}

/** Keys that say that somebody runs a slot. */
function leftIn({ writes }: CronRecords): readonly string[] {
  const live = new Set<string>();
  for (const { schedule, key, value } of writes) {
    if (!key.startsWith('live/')) continue;
    if (value === undefined) live.delete(`${schedule} ${key}`);
    else live.add(`${schedule} ${key}`);
  }
  return [...live];
}
