/** Builds the background tasks that keep a member's history and space within their limits. */
import type { ServerConfig } from '../config/config.js';
import type { Clock } from '../lib/clock.js';
import type { HeapAccount } from '../lib/heap-account.js';
import type { Logger } from '../lib/logger.js';
import type { Random } from '../lib/random.js';
import type { KvMember } from '../member/kv-member.js';
import { AutoCompaction } from '../member/maintenance/auto-compaction.js';
import { AutoDefrag } from '../member/maintenance/auto-defrag.js';
import { RevisionTimes } from '../member/maintenance/revision-times.js';
import { RESOURCES, type DiskUsage } from '../member/maintenance/space.js';
import { SpaceAlarm } from '../member/maintenance/space-alarm.js';
import type { RaftNode } from '../node/raft-node.js';
import { RevisionTimesFile } from '../storage/data-dir/revision-times-file.js';
import type { MemberStore } from '../storage/member-store.js';

export interface MaintenanceDeps {
  readonly node: RaftNode;
  readonly store: MemberStore;
  readonly member: KvMember;
  readonly heap: HeapAccount;
  readonly measureHeap: () => void;
  readonly spaceAt: (path: string) => Promise<DiskUsage>;
  readonly clusterId: bigint;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export interface Maintenance {
  readonly space: SpaceAlarm;
  readonly times: RevisionTimes;
  readonly tasks: readonly { start(): void; stop(): void }[];
  /** Resolves when the stopped tasks no longer write to the data directory. */
  readonly tasksEnded: () => Promise<void>;
}

export async function maintenanceOf(deps: MaintenanceDeps, config: ServerConfig): Promise<Maintenance> {
  const { member, clusterId, logger } = deps;
  const isOnDisk = config.dataDir !== ':memory:';
  const disk = isOnDisk ? () => deps.spaceAt(config.dataDir) : undefined;
  const saved = isOnDisk ? await RevisionTimesFile.open(config.dataDir, clusterId, logger) : undefined;
  const { keptHistory, quotaBackendBytes: quotaBytes, pressureCompaction: hasPressureCompaction = true } = config;
  const hasRetention = keptHistory.ms + keptHistory.revisions > 0;
  // An operator who sets a quota but no retention wants an alarm rather than a shorter history, as in etcd.
  const resources = RESOURCES.filter((resource) => resource !== 'quota' || hasRetention);
  const pressure = hasPressureCompaction ? { resources, member } : undefined;
  const space = new SpaceAlarm({ ...deps, member: member.admin, quotaBytes, disk, pressure });
  const times = new RevisionTimes({ ...deps, saved });
  const byRetention = hasRetention ? [new AutoCompaction({ ...deps, times, hasPressureCompaction }, keptHistory)] : [];
  const tasks = [space, times, ...byRetention, new AutoDefrag({ ...deps, member: member.admin })];
  return { space, times, tasks, tasksEnded: async () => saved?.saved() };
}
