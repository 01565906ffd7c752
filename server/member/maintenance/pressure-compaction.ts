/**
 * Compacts the oldest history before it fills the heap, the disk or the quota. The leader proposes the compaction. So does
 * a follower that has less room than the leader, because only that follower knows its own heap and disk.
 */
import { type Clock, yieldToEventLoop } from '../../lib/clock.ts';
import { LogThrottle } from '../../lib/log-throttle.ts';
import type { Logger } from '../../lib/logger.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import type { Gain } from '../../state/mvcc/history-profile.ts';
import { NO_SIZE } from '../../state/mvcc/store-size.ts';
import { RESERVE_WRITTEN_BYTES } from '../../state/reserve.ts';
import { AS_MEMBER, type Member } from '../member.ts';
import { FeedCursors } from './feed-cursors.ts';
import { DISK_ENOUGH, type Resource, type Space } from './space.ts';

// Fractions of the level at which the member raises the NOSPACE alarm.

/** The leader compacts from this fraction on. */
export const PRESSURE_SHARE = 0.9;
/** A follower waits a little longer, so that equal members propose one compaction and not three. */
const FOLLOWER_SHARE = 0.92;
/** From this fraction on, a compaction no longer stops at the cursors of feeds. */
const URGENT_SHARE = 0.96;
/** What a compaction aims for. The headroom keeps compactions rare, because each visits all keys. */
const GOAL_SHARE = 0.75;
/** History that takes less is not worth a compaction, which would end watches and reads of old revisions. */
export const GAIN_MIN = 0.02;
/** If the live data alone exceeds the goal, a compaction keeps this part of the history. */
const KEPT_PART = 0.25;
/** A compaction refills the reserve when a quarter is used, which is half of what data may use. */
const REFILLED_BYTES = RESERVE_WRITTEN_BYTES / 4;

const SLICE_VERSIONS = 8_192;
/** After an attempt without a compaction, the next one waits this long, or until the pressure has risen by half of GAIN_MIN. */
const RETRY_MS = 5_000;
const FAILURE_LOG_MS = 60_000;

/** A compaction that this member has proposed. `share` is the used fraction of `resource` before it. */
export interface PressureEvent {
  readonly resource: Resource;
  readonly share: number;
  readonly revision: number;
}

export interface PressureOptions {
  /** The resources that history must not fill. */
  readonly resources: readonly Resource[];
  readonly member: Pick<Member, 'compact'>;
}

interface PressureDeps extends PressureOptions {
  readonly node: Pick<RaftNode, 'id' | 'isServing' | 'leader' | 'machine'>;
  readonly space: Space;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class PressureCompaction {
  /** The compactions that this process has proposed. */
  readonly counts: Record<Resource, number> = { quota: 0, disk: 0, memory: 0 };
  onCompacted: (event: PressureEvent) => void = () => undefined;
  readonly #deps: PressureDeps;
  readonly #cursors = new FeedCursors();
  readonly #failures: LogThrottle;
  #isBusy = false;
  #lastFruitless = { at: -Infinity, share: 0 };

  constructor(deps: PressureDeps) {
    this.#deps = deps;
    this.#failures = new LogThrottle(deps.clock, FAILURE_LOG_MS);
  }

  /** Returns the part of a resource's used fraction that a compaction would free, or 0 if none would be proposed for it. */
  reclaimable(resource: Resource, measure: 'share' | 'pressure' = 'share'): number {
    const { node, space, resources } = this.#deps;
    if (!resources.includes(resource) || (resource === 'disk' && space.disk?.freeFiles !== undefined)) return 0;
    const { history, stuckHistory: stuck } = node.machine;
    const removable = { bytes: history.bytes - stuck.bytes, heapBytes: history.heapBytes - stuck.heapBytes };
    return space[measure](resource) - space[measure](resource, removable);
  }

  /** Starts a compaction if one is needed. */
  check(): void {
    const { node, clock } = this.#deps;
    const { machine } = node;
    // The space of the last compaction is free only when its versions are removed.
    if (this.#isBusy || !node.isServing || node.leader === 0n || machine.removedRevision < machine.compactedRevision)
      return;
    const resource = this.#deps.resources.find((one) => this.#isPressed(one));
    if (resource === undefined) return;
    const share = this.#deps.space.pressure(resource, NO_SIZE);
    if (clock.now() < this.#lastFruitless.at + RETRY_MS && share < this.#lastFruitless.share + GAIN_MIN / 2) return;
    this.#isBusy = true;
    void this.#compact(resource, share).then((isDone) => {
      this.#lastFruitless = { at: isDone ? -Infinity : clock.now(), share };
      this.#isBusy = false;
    });
  }

  #isPressed(resource: Resource): boolean {
    const { node, space } = this.#deps;
    if (resource === 'disk' && !space.isDiskUseKnown) return false;
    const usual = node.leader === node.id || this.#hasAlarm ? PRESSURE_SHARE : FOLLOWER_SHARE;
    const from = resource === 'disk' && space.isDiskFull ? DISK_ENOUGH : usual;
    return (
      space.pressure(resource, NO_SIZE) >= from && this.reclaimable(resource, 'pressure') > this.#gainMin(resource)
    );
  }

  get #hasAlarm(): boolean {
    const { id, machine } = this.#deps.node;
    return machine.alarms.find(id, 'noSpace') !== undefined;
  }

  /** During an alarm, any compaction is worthwhile that can end it, or that the reserve needs to go on. */
  #gainMin(resource: Resource): number {
    const { node, space } = this.#deps;
    if (!this.#hasAlarm) return GAIN_MIN;
    const endsAlarm = space.share(resource) - this.reclaimable(resource) < PRESSURE_SHARE;
    return endsAlarm || (node.machine.alarms.reserve?.writtenBytes ?? 0) >= REFILLED_BYTES ? 0 : GAIN_MIN;
  }

  /** Returns whether the history was compacted. Never rejects. */
  async #compact(resource: Resource, share: number): Promise<boolean> {
    const { space, member, logger } = this.#deps;
    const gain = await this.#plan(resource, share);
    if (gain === undefined) return false;
    const { revision } = gain;
    try {
      await member.compact({ kind: 'compact', revision }, false, AS_MEMBER);
    } catch (error) {
      // Another member has compacted at the same time.
      if (error instanceof QuorateError && error.code === 'COMPACTED') return true;
      if (this.#failures.isDue(resource))
        logger.warn('history not compacted under pressure', { resource, revision, error });
      return false;
    }
    if (resource === 'disk') space.reclaimSoon(gain.bytes);
    this.counts[resource] += 1;
    logger.info('history compacted under pressure', { resource, revision, ...space.describe() });
    this.onCompacted({ resource, share, revision });
    return true;
  }

  /** Returns the compaction that frees as much as is needed, or undefined if none is worthwhile. */
  async #plan(resource: Resource, share: number): Promise<Gain | undefined> {
    const { node, space, clock } = this.#deps;
    const { machine } = node;
    const { compactedRevision } = machine;
    const isOutdated = (): boolean =>
      !node.isServing || node.machine !== machine || machine.compactedRevision !== compactedRevision;
    const profile = machine.openHistoryProfile();
    while (!isOutdated() && profile.step(SLICE_VERSIONS)) await yieldToEventLoop(clock);
    const gains = profile.gains();
    const all = gains.at(-1);
    if (all === undefined || isOutdated()) return undefined;
    const after = (gain: Gain): number => space.pressure(resource, gain);
    const scale = resource === 'disk' && space.isDiskFull ? DISK_ENOUGH : 1;
    const keeping = this.#hasAlarm ? 0 : after(all) + KEPT_PART * (share - after(all));
    const wanted = gains.find((gain) => after(gain) <= Math.max(scale * GOAL_SHARE, keeping)) ?? all;
    // Only an imminent alarm justifies passing the cursor of a feed. The room for a snapshot does not.
    const isUrgent = this.#hasAlarm || Math.min(share, space.share(resource, NO_SIZE)) >= URGENT_SHARE;
    const enough = gains.find((gain) => space.share(resource, gain) <= scale * (PRESSURE_SHARE - GAIN_MIN)) ?? all;
    const needed = isUrgent ? Math.min(enough.revision, wanted.revision) : 0;
    const cursor = await this.#cursors.lowest(node, clock, needed);
    const allowed = gains.findLast(({ revision }) => revision <= Math.min(wanted.revision, cursor));
    if (allowed === undefined || isOutdated()) return undefined;
    return isUrgent || space.pressure(resource, NO_SIZE) - after(allowed) >= GAIN_MIN ? allowed : undefined;
  }
}
