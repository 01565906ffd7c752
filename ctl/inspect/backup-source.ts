/** Chooses the member to back up. It relies only on etcd's API, so it also protects backups of etcd. */
import type { Admin, MemberStatus } from '../../client/index.ts';
import { KVDefinition } from '../../proto/gen/etcd/kv.ts';
import { formatDuration } from '../core/duration.ts';
import { Failure, toFailure } from '../core/failure.ts';

export interface BackupSource {
  readonly endpoint: string;
  /** Set if the member may lack acknowledged writes. */
  readonly warning?: string;
}

interface SourceOptions {
  /** Applies to each request to a single member. */
  readonly timeout: number;
  readonly allowsStale: boolean;
}

const PROBE = { key: Buffer.from('health'), countOnly: true };

/**
 * Returns an endpoint that has served a linearizable read, and so has every write acknowledged before this call.
 * Without one, it throws Failure, or with `allowsStale` returns the voter that has applied the most.
 */
export async function chooseBackupSource(admin: Admin, { timeout, allowsStale }: SourceOptions): Promise<BackupSource> {
  let failures: readonly Failure[] = [];
  const readFromAny = (members: readonly MemberStatus[]): Promise<BackupSource | undefined> =>
    Promise.any(
      members.map(({ endpoint }) => admin.rpc.read(KVDefinition, 'range', PROBE, { endpoint, timeout })),
    ).catch(({ errors }: AggregateError) => {
      failures = errors.map(toFailure);
      return undefined;
    });
  const first = await admin.maintenance.status();
  if (first.leader !== undefined && (await readFromAny([first])) !== undefined) return first;
  const results = await Promise.allSettled(
    admin.endpoints.map((endpoint) => admin.maintenance.status({ endpoint, timeout })),
  );
  const members = results
    .flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
    .filter(({ header }) => header.clusterId === first.header.clusterId)
    .toSorted((a, b) => Number(a.isLearner) - Number(b.isLearner) || b.raftAppliedIndex - a.raftAppliedIndex);
  const { endpoint, isLearner } = members[0] ?? first;
  // During an election, these reads wait for the new leader.
  const current = await readFromAny(members);
  if (current !== undefined) return current;
  // A read that was denied, or that reached only learners, is no evidence of a lost quorum.
  const refusal = failures.find(({ exit }) => exit === 'denied' || isLearner);
  if (refusal !== undefined && !allowsStale) throw refusal;
  const problem = await describeLostQuorum(admin, endpoint, timeout);
  if (allowsStale) return { endpoint, warning: `the backup may be stale: ${problem}` };
  throw new Failure('unavailable', `no backup was saved: ${problem}`, {
    hint: 'run `quoratectl doctor` to find the cause, or use --allow-stale with another file to save data that may lack writes',
  });
}

async function describeLostQuorum(admin: Admin, endpoint: string, timeout: number): Promise<string> {
  const report = await admin.diagnosis.inspect({ endpoint, timeout }).catch(() => undefined);
  const problem = `no quorum confirmed the state of ${endpoint}`;
  if (report === undefined || report.leader !== undefined) return problem;
  return `${problem}, which has had no leader for at least ${formatDuration(report.leaderSilenceMs)}`;
}
