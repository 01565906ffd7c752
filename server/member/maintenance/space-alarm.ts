/**
 * Raises the NOSPACE alarm when this member runs out of quota, disk or memory, and clears it when there is enough
 * again. The state machine decides which writes an alarm blocks, so all members agree; see state/alarms.ts.
 */
import type { Clock, Timer } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import { memberName } from '../../lib/member-name.ts';
import { LogThrottle } from '../../lib/log-throttle.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import { type AlarmChange, type Admin, AS_MEMBER } from '../member.ts';
import { GAIN_MIN, PressureCompaction, type PressureOptions } from './pressure-compaction.ts';
import { type DiskUsage, RESOURCES, Space, type SpaceDeps } from './space.ts';
import { lastingShare, type SpaceUse, SpaceWarnings } from './space-warnings.ts';

const CHECK_INTERVAL_MS = 200;
/** How long the alarm waits for a compaction that would free enough space. */
const COMPACTION_GRACE_MS = 5_000;
const FAILURE_LOG_MS = 60_000;
/** After this long without contact with a member, the leader clears the NOSPACE alarm that the member raised. */
const MISSING_MS = 60_000;

export interface SpaceAlarmDeps extends SpaceDeps {
  readonly node: Pick<RaftNode, 'id' | 'isServing' | 'leader' | 'machine' | 'onEvents' | 'status' | 'trimTail'>;
  readonly member: Pick<Admin, 'changeAlarm'>;
  /** Undefined if history is not compacted under pressure. */
  readonly pressure?: PressureOptions | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class SpaceAlarm {
  readonly compaction: PressureCompaction | undefined;
  readonly #deps: SpaceAlarmDeps;
  readonly #warnings: SpaceWarnings;
  readonly #space: Space;
  readonly #failures: LogThrottle;
  #timer: Timer | undefined;
  #isChecking = false;
  /** Whether the storage quota or the heap is known to be full, so that further writes trigger no extra space check. */
  #isReached = false;
  /** Since when a resource has been full, or undefined if none is. */
  #fullSince: number | undefined;
  /** When the leader last had contact with each member that has an alarm. */
  readonly #lastContactAt = new Map<bigint, number>();

  constructor(deps: SpaceAlarmDeps) {
    this.#deps = deps;
    const { node, pressure, clock, logger } = deps;
    const space = new Space(deps);
    this.#space = space;
    this.compaction = pressure && new PressureCompaction({ ...pressure, node, space, clock, logger });
    this.#warnings = new SpaceWarnings({ node, space, uses: () => this.uses(), logger });
    this.#failures = new LogThrottle(clock, FAILURE_LOG_MS);
    node.onEvents(() => this.#grown());
  }

  start(): void {
    this.#timer = this.#deps.clock.setTimer(() => void this.#check(), CHECK_INTERVAL_MS);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** The disk usage at the last check, or undefined if there is no disk. */
  get disk(): DiskUsage | undefined {
    return this.#space.disk;
  }

  uses(): readonly SpaceUse[] {
    return RESOURCES.map((resource) => ({
      resource,
      usedRatio: this.#space.share(resource),
      reclaimableRatio: this.compaction?.reclaimable(resource) ?? 0,
    }));
  }

  /** Returns the space warnings for this member's status and diagnosis. */
  warnings(): readonly string[] {
    return this.#warnings.list();
  }

  /** Triggers a check right after the write that fills the quota or the heap, without waiting for the timer. */
  #grown(): void {
    if (this.#isReached || this.#space.grownShare < 1) return;
    this.#isReached = true;
    this.#deps.clock.defer(() => {
      if (this.#timer === undefined || this.#isChecking) return;
      this.#timer.cancel();
      void this.#check();
    });
  }

  async #check(): Promise<void> {
    this.#isChecking = true;
    void this.#space.check();
    this.#isReached = this.#space.grownShare >= 1;
    this.#warnings.log();
    this.compaction?.check();
    // While a snapshot is installed, the size of the state is unknown.
    const change = this.#deps.node.isServing ? (this.#ownChange() ?? this.#missingChange()) : undefined;
    if (change !== undefined) await this.#propose(change);
    this.#isChecking = false;
    if (this.#timer !== undefined) this.start();
  }

  /** Whether a resource is full, and a compaction either cannot free it or has had its time. */
  #isFull(): boolean {
    const now = this.#deps.clock.now();
    const full = this.uses().filter(
      ({ resource, usedRatio }) => usedRatio >= 1 && !(resource === 'memory' && this.#space.isFullHeapInDoubt),
    );
    this.#fullSince = full.length === 0 ? undefined : (this.#fullSince ?? now);
    const isLate = now - (this.#fullSince ?? now) >= COMPACTION_GRACE_MS;
    return isLate || full.some((use) => lastingShare(use) >= 1 - GAIN_MIN);
  }

  #ownChange(): AlarmChange | undefined {
    const { id: member, machine } = this.#deps.node;
    const alarm = { member, type: 'noSpace', isOwn: true } as const;
    const raised = machine.alarms.find(member, 'noSpace');
    const isFull = this.#isFull();
    if (raised === undefined) return isFull ? { change: 'raise', alarm } : undefined;
    return raised.isOwn && this.#space.hasEnough ? { change: 'clear', alarm } : undefined;
  }

  /**
   * On the leader, returns a change that clears the self-raised alarm of a member that has been unreachable for
   * MISSING_MS, so that writes resume. If that member returns and is still out of space, it raises the alarm again.
   */
  #missingChange(): AlarmChange | undefined {
    const { node, clock } = this.#deps;
    const alarms = node.machine.alarms.all().filter(({ member, isOwn }) => isOwn && member !== node.id);
    if (node.leader !== node.id || alarms.length === 0) {
      this.#lastContactAt.clear();
      return undefined;
    }
    const now = clock.now();
    const heard = node.status().peers.filter(({ recentActive }) => recentActive);
    for (const { member } of alarms) {
      if (!this.#lastContactAt.has(member) || heard.some(({ id }) => id === member))
        this.#lastContactAt.set(member, now);
    }
    const alarm = alarms.find(({ member }) => now - (this.#lastContactAt.get(member) ?? now) >= MISSING_MS);
    return alarm && { change: 'clear', alarm };
  }

  async #propose({ change, alarm }: AlarmChange): Promise<void> {
    const { member, logger } = this.#deps;
    const fields = { member: memberName(alarm.member), ...this.#space.describe() };
    try {
      await member.changeAlarm({ change, alarm }, AS_MEMBER);
      if (change === 'raise') logger.error('out of space: NOSPACE alarm raised', fields);
      else logger.info('NOSPACE alarm cleared', fields);
    } catch (error) {
      // A failed alarm change is only logged, because the next check retries it.
      if (this.#failures.isDue(change)) logger.warn(`cannot ${change} the NOSPACE alarm`, { ...fields, error });
    }
  }
}
