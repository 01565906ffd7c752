/** Builds the background tasks that keep a member's history and space within their limits. */
import type { ServerConfig } from '../config/config.js';
import type { Clock } from '../lib/clock.js';
import type { HeapAccount } from '../lib/heap-account.js';
import type { Logger } from '../lib/logger.js';
import type { Random } from '../lib/random.js';
import type { KvMember } from '../member/kv-member.js';
import { AutoCompaction } from '../member/maintenance/auto-compaction.js';
import { AutoDefrag } from '../member/maintenance/auto-defrag.js';
import { RevisionTimes, type SavedRevisionTimes } from '../member/maintenance/revision-times.js';
import { RESOURCES, type SpaceParts } from '../member/maintenance/space.js';
import { SpaceAlarm } from '../member/maintenance/space-alarm.js';
import type { RaftNode } from '../node/raft-node.js';
import type { MemberStore } from '../storage/member-store.js';

export interface MaintenanceParts extends Pick<SpaceParts, 'disk'> {
  readonly node: RaftNode;
  readonly store: MemberStore;
  readonly member: KvMember;
  readonly heap: HeapAccount;
  readonly measureHeap: () => void;
  readonly savedTimes: SavedRevisionTimes | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export interface Maintenance {
  readonly space: SpaceAlarm;
  readonly times: RevisionTimes;
  readonly tasks: readonly { start(): void; stop(): void }[];
}

export function maintenanceOf(parts: MaintenanceParts, config: ServerConfig): Maintenance {
  const { member, savedTimes: saved } = parts;
  const { keptHistory, quotaBackendBytes: quotaBytes, pressureCompaction: hasPressureCompaction = true } = config;
  const hasRetention = keptHistory.ms + keptHistory.revisions > 0;
  // An operator who sets a quota but no retention wants an alarm rather than a shorter history, as in etcd.
  const resources = RESOURCES.filter((resource) => resource !== 'quota' || hasRetention);
  const pressure = hasPressureCompaction ? { resources, member } : undefined;
  const space = new SpaceAlarm({ ...parts, member: member.admin, quotaBytes, pressure });
  const times = new RevisionTimes({ ...parts, saved });
  const byRetention = hasRetention ? [new AutoCompaction({ ...parts, times, hasPressureCompaction }, keptHistory)] : [];
  return { space, times, tasks: [space, times, ...byRetention, new AutoDefrag({ ...parts, member: member.admin })] };
}
