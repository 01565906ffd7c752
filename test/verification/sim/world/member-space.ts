/** Limits the space of the simulated members, and runs their NOSPACE alarms and their compaction under pressure. */
import { HeapAccount } from '../../../../server/lib/heap-account.ts';
import type { KvMember } from '../../../../server/member/kv-member.ts';
import { SpaceAlarm, type SpaceAlarmDeps } from '../../../../server/member/maintenance/space-alarm.ts';
import type { Report } from '../checks/check-report.ts';
import { PressureChecks } from '../checks/pressure.ts';
import type { ReferenceState } from '../checks/reference-state.ts';
import { drawFullStore, type FullStore } from '../plan/draw-full-store.ts';
import { drawQuotaBytes } from '../plan/draw-quota.ts';
import type { Plan } from '../plan/plan-types.ts';

/** The parts of `World` that `MemberSpace` uses. */
export interface SpaceWorld {
  readonly plan: Plan;
  readonly checks: { readonly reference: ReferenceState };
  readonly report: Report;
  readonly isFaulty: boolean;
}

type MemberDeps = Pick<SpaceAlarmDeps, 'node' | 'store' | 'clock' | 'logger' | 'heap'>;

export class MemberSpace {
  /** Defined only in runs with a full store. */
  readonly checks: PressureChecks | undefined;
  readonly #world: SpaceWorld;
  readonly #full: FullStore | undefined;

  constructor(world: SpaceWorld) {
    this.#world = world;
    this.#full = drawFullStore(world.plan.seed);
    this.checks = this.#full && new PressureChecks(world.report, world.checks.reference, this.#full);
  }

  /** Returns the heap of a starting member, or undefined if the run does not limit it. */
  newHeap(): HeapAccount | undefined {
    return this.#full?.resource === 'memory' ? new HeapAccount(this.#full.limitBytes) : undefined;
  }

  /** Starts a member's alarm. Returns undefined if the run does not limit space. */
  start(kv: KvMember, deps: MemberDeps): SpaceAlarm | undefined {
    const alarm =
      this.#full === undefined ? this.#withPassingQuota(kv, deps) : this.#withPressure(kv, deps, this.#full);
    alarm?.start();
    return alarm;
  }

  /** The quota is lifted when the fault phase ends, because the key-value clients do not free space. */
  #withPassingQuota(kv: KvMember, deps: MemberDeps): SpaceAlarm | undefined {
    const world = this.#world;
    const bytes = drawQuotaBytes(world.plan.seed);
    if (bytes === 0) return undefined;
    return new SpaceAlarm({
      ...deps,
      member: kv.admin,
      get quotaBytes() {
        return world.isFaulty ? bytes : 0;
      },
    });
  }

  #withPressure(kv: KvMember, deps: MemberDeps, { resource, limitBytes }: FullStore): SpaceAlarm {
    const { node, heap } = deps;
    heap?.track(() => node.machine);
    const compact: KvMember['compact'] = (command, ...rest) => {
      this.checks?.proposed(node.id, node.machine, command.revision);
      return kv.compact(command, ...rest);
    };
    const quotaBytes = resource === 'quota' ? limitBytes : 0;
    return new SpaceAlarm({
      ...deps,
      member: kv.admin,
      quotaBytes,
      pressure: { resources: [resource], member: { compact } },
    });
  }
}
