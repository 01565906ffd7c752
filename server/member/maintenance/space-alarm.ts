/**
 * Raises the NOSPACE alarm when this member runs out of quota, disk or memory, and clears it when there is enough
 * again. The state machine decides which writes an alarm blocks, so all members agree; see state/alarms.ts.
 */
import type { Clock, Timer } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import { memberName } from '../../lib/member-name.js';
import { LogThrottle } from '../../lib/log-throttle.js';
import type { RaftNode } from '../../node/raft-node.js';
import { type AlarmChange, type Admin, AS_MEMBER } from '../member.js';
import { type DiskUsage, Space, type SpaceParts } from './space.js';

const CHECK_INTERVAL_MS = 200;
const WARNED_SHARES = [0.9, 0.75];
/** Warn when history exceeds both this size and the live data: the operator may not know that history is retained. */
const HISTORY_BYTES_MIN = 64 * 1024 * 1024;
/** A low-space warning is repeated only after usage has dropped below this fraction of the level that triggered it. */
const FORGOTTEN_SHARE = 0.6;
const FAILURE_LOG_MS = 60_000;
/** After this long without contact with a member, the leader clears the NOSPACE alarm that the member raised. */
const MISSING_MS = 60_000;

export interface SpaceAlarmParts extends SpaceParts {
  readonly node: Pick<
    RaftNode,
    'id' | 'isServing' | 'leader' | 'machine' | 'onEvents' | 'status' | 'trimTail' | 'written'
  >;
  readonly member: Pick<Admin, 'changeAlarm'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class SpaceAlarm {
  readonly #parts: SpaceAlarmParts;
  readonly #space: Space;
  readonly #failures: LogThrottle;
  #timer: Timer | undefined;
  #isChecking = false;
  /** Whether the storage quota or the heap is known to be full, so that further writes trigger no extra space check. */
  #isReached = false;
  #hasWarnedOfHistory = false;
  /** The fraction of space in use (one of WARNED_SHARES) for which the last low-space warning was logged, or 0. */
  #warnedShare = 0;
  /** When the leader last had contact with each member that has an alarm. */
  readonly #lastContactAt = new Map<bigint, number>();

  constructor(parts: SpaceAlarmParts) {
    this.#parts = parts;
    this.#space = new Space(parts);
    this.#failures = new LogThrottle(parts.clock, FAILURE_LOG_MS);
    parts.node.onEvents(() => this.#grown());
  }

  start(): void {
    this.#timer = this.#parts.clock.setTimer(() => void this.#check(), CHECK_INTERVAL_MS);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** The disk usage at the last check, or undefined if there is no disk. */
  get disk(): DiskUsage | undefined {
    return this.#space.disk;
  }

  /** The used fraction of each resource. This member raises the alarm when one of them reaches 1. */
  get shares(): Readonly<Record<'quota' | 'disk' | 'memory', number>> {
    const { quotaShare: quota, diskShare: disk, heapShare: memory } = this.#space;
    return { quota, disk, memory };
  }

  /** Returns the space warnings for this member's status and diagnosis. */
  warnings(): readonly string[] {
    const { quotaShare, heapShare, diskShare } = this.#space;
    const { quotaBytes, heapBytes, heapLimitBytes, freeBytes, neededBytes, freeFiles } = this.#space.describe();
    const diskText =
      freeFiles === undefined
        ? `the disk has ${freeBytes} bytes left, and at ${neededBytes} puts are refused`
        : `the disk takes only ${freeFiles} more files, and puts are refused`;
    const least = Math.min(...WARNED_SHARES);
    const { bytes, liveBytes } = this.#parts.node.machine;
    return [
      ...(this.#hasMuchHistory
        ? [`old revisions take ${bytes - liveBytes} bytes, and the keys ${liveBytes}: see --auto-compaction-retention`]
        : []),
      ...(quotaShare < least ? [] : [`keys and history take ${Math.floor(quotaShare * 100)} % of ${quotaBytes} bytes`]),
      ...(heapShare < least
        ? []
        : [
            `${heapBytes} bytes of memory are taken, the limit is ${heapLimitBytes}: see --max-old-space-size of Node.js`,
          ]),
      ...(diskShare < least ? [] : [diskText]),
    ];
  }

  get #hasMuchHistory(): boolean {
    const { bytes, liveBytes } = this.#parts.node.machine;
    return bytes - liveBytes >= Math.max(liveBytes, HISTORY_BYTES_MIN);
  }

  /** Triggers a check right after the write that fills the quota or the heap, without waiting for the timer. */
  #grown(): void {
    if (this.#isReached || this.#space.grownShare < 1) return;
    this.#isReached = true;
    this.#parts.clock.defer(() => {
      if (this.#timer === undefined || this.#isChecking) return;
      this.#timer.cancel();
      void this.#check();
    });
  }

  async #check(): Promise<void> {
    this.#isChecking = true;
    void this.#space.check();
    this.#isReached = this.#space.grownShare >= 1;
    this.#warn();
    // While a snapshot is installed, the size of the state is unknown.
    const change = this.#parts.node.isServing ? (this.#ownChange() ?? this.#missingChange()) : undefined;
    if (change !== undefined) await this.#propose(change);
    this.#isChecking = false;
    if (this.#timer !== undefined) this.start();
  }

  get #usedShare(): number {
    return Math.max(this.#space.grownShare, this.#space.diskShare);
  }

  #ownChange(): AlarmChange | undefined {
    const { id: member, machine } = this.#parts.node;
    const alarm = { member, type: 'noSpace', isOwn: true } as const;
    const raised = machine.alarms.find(member, 'noSpace');
    if (raised === undefined) return this.#usedShare >= 1 ? { change: 'raise', alarm } : undefined;
    return raised.isOwn && this.#space.hasEnough ? { change: 'clear', alarm } : undefined;
  }

  /**
   * On the leader, returns a change that clears the self-raised alarm of a member that has been unreachable for
   * MISSING_MS, so that writes resume. If that member returns and is still out of space, it raises the alarm again.
   */
  #missingChange(): AlarmChange | undefined {
    const { node, clock } = this.#parts;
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
    const { member, logger } = this.#parts;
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

  #warn(): void {
    if (this.#hasMuchHistory && !this.#hasWarnedOfHistory) {
      this.#parts.logger.warn(
        'old revisions take more space than the keys: compact them, or set --auto-compaction-retention',
        {
          ...this.#space.describe(),
          keyBytes: this.#parts.node.machine.liveBytes,
        },
      );
    }
    this.#hasWarnedOfHistory = this.#hasMuchHistory;
    const share = WARNED_SHARES.find((one) => this.#usedShare >= one) ?? 0;
    if (share > this.#warnedShare) {
      this.#parts.logger.warn('running out of space: delete keys and compact', this.#space.describe());
    }
    if (share > this.#warnedShare || this.#usedShare < this.#warnedShare * FORGOTTEN_SHARE) this.#warnedShare = share;
  }
}
