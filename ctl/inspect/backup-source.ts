/** Chooses the member to back up. It relies only on etcd's API, so it also protects backups of etcd. */
import type { Admin, MemberStatus } from '@quorate/client';
import { KVDefinition } from '@quorate/proto/etcd/kv.js';
import { formatDuration } from '../core/duration.js';

export interface BackupSource {
  readonly endpoint: string;
  /** Set if the member may lack acknowledged writes. */
  readonly warning?: string;
}

const PROBE = { key: Buffer.from('health'), countOnly: true };

/**
 * Returns an endpoint that has served a linearizable read, and so has every write acknowledged before this call.
 * Without one, returns the voter that has applied the most. `timeout` applies to each request to a single member.
 */
export async function chooseBackupSource(admin: Admin, timeout: number): Promise<BackupSource> {
  const readFromAny = (members: readonly MemberStatus[]): Promise<BackupSource | undefined> =>
    Promise.any(
      members.map(({ endpoint }) => admin.rpc.read(KVDefinition, 'range', PROBE, { endpoint, timeout })),
    ).catch(() => undefined);
  const first = await admin.maintenance.status();
  if (first.leader !== undefined && (await readFromAny([first])) !== undefined) return first;
  const results = await Promise.allSettled(
    admin.endpoints.map((endpoint) => admin.maintenance.status({ endpoint, timeout })),
  );
  const members = results
    .flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
    .filter(({ header }) => header.clusterId === first.header.clusterId)
    .toSorted((a, b) => Number(a.isLearner) - Number(b.isLearner) || b.raftAppliedIndex - a.raftAppliedIndex);
  const { endpoint } = members[0] ?? first;
  // During an election, these reads wait for the new leader.
  return (await readFromAny(members)) ?? { endpoint, warning: await staleWarning(admin, endpoint, timeout) };
}

/** The backup job of the Helm chart searches this text for "may be stale". */
async function staleWarning(admin: Admin, endpoint: string, timeout: number): Promise<string> {
  const report = await admin.diagnosis.inspect({ endpoint, timeout }).catch(() => undefined);
  const warning = `the backup may be stale: no quorum confirmed the state of ${endpoint}`;
  if (report === undefined || report.leader !== undefined) return warning;
  return `${warning}, which has had no leader for at least ${formatDuration(report.leaderSilenceMs)}`;
}
