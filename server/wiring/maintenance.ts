/** Builds the background tasks that keep a member's history and space within their limits. */
import { AutoCompaction } from '../member/maintenance/auto-compaction.ts';
import { AutoDefrag } from '../member/maintenance/auto-defrag.ts';
import { RevisionTimes } from '../member/maintenance/revision-times.ts';
import { RESOURCES, type DiskUsage } from '../member/maintenance/space.ts';
import { SpaceAlarm } from '../member/maintenance/space-alarm.ts';
import { RevisionTimesFile } from '../storage/data-dir/revision-times-file.ts';
import { SEGMENT_SIZES } from '../storage/log/segment-log.ts';
import type { NodeParts, ProcessParts } from './parts.ts';

export interface Maintenance {
  readonly space: SpaceAlarm;
  readonly times: RevisionTimes;
  readonly tasks: readonly { start(): void; stop(): void }[];
  /** Resolves when the stopped tasks no longer write to the data directory. */
  readonly tasksEnded: () => Promise<void>;
}

export async function maintenanceOf(
  { heap, page, clock, logger }: ProcessParts,
  { config, clusterId, store, random, node, member }: NodeParts,
  spaceAt: (path: string) => Promise<DiskUsage>,
): Promise<Maintenance> {
  const isOnDisk = config.dataDir !== ':memory:';
  const disk = isOnDisk ? () => spaceAt(config.dataDir) : undefined;
  const saved = isOnDisk ? await RevisionTimesFile.open(config.dataDir, clusterId, logger, clock) : undefined;
  const { keptHistory, quotaBackendBytes: quotaBytes, pressureCompaction: hasPressureCompaction } = config;
  const hasRetention = keptHistory.ms + keptHistory.revisions > 0;
  // An operator who sets a quota but no retention wants an alarm rather than a shorter history, as in etcd.
  const resources = RESOURCES.filter((resource) => resource !== 'quota' || hasRetention);
  const pressure = hasPressureCompaction ? { resources, member } : undefined;
  const space = new SpaceAlarm({
    node,
    store,
    member: member.admin,
    heap,
    measureHeap: () => page.measureHeap(),
    quotaBytes,
    disk,
    // The log takes its spare segment into use, and creates the next one.
    logHeadroomBytes: 2 * SEGMENT_SIZES.segmentBytes,
    pressure,
    clock,
    logger,
  });
  const times = new RevisionTimes({ node, clock, saved });
  const byRetention = hasRetention
    ? [new AutoCompaction({ node, member, times, hasPressureCompaction, clock, logger }, keptHistory)]
    : [];
  const defrag = new AutoDefrag({ node, store, member: member.admin, clock, random, logger });
  return { space, times, tasks: [space, times, ...byRetention, defrag], tasksEnded: async () => saved?.saved() };
}
