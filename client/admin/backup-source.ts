/** Chooses the member to back up. It relies only on etcd's API, so it also protects backups of etcd. */
import { KVDefinition } from '../../proto/gen/etcd/kv.ts';
import { timeLeft } from '../calls/waiting.ts';
import type { ErrorCode } from '../core/error-code.ts';
import { QuorateError } from '../core/quorate-error.ts';
import type { AdminCallOptions, AdminRpc, AdminRpcDeps } from './rpc.ts';
import { diagnosisService, maintenanceService } from './services.ts';

/** Options of `admin.maintenance.backup`. */
export interface BackupOptions extends AdminCallOptions {
  /**
   * If no quorum confirms a member's state, saves the local state of `endpoint`, or of the voter that has applied the
   * most. Such a backup may lack acknowledged writes, and has a `warning`. Default: false.
   */
  readonly allowStale?: boolean | undefined;
}

interface BackupSource {
  readonly endpoint: string;
  /** Set if the member may lack acknowledged writes. */
  readonly warning?: string;
}

export type BackupSourceDeps = Pick<AdminRpcDeps, 'clock' | 'rotation' | 'timeoutMs'>;

const PROBE = { key: Buffer.from('health'), countOnly: true };
/** Each step before the last may use this share of the timeout, and at most STEP_MS_MAX, because a member can hang. */
const STEP_SHARE = 1 / 3;
const STEP_MS_MAX = 10_000;
/** A read that fails with one of these codes is no evidence of a lost quorum. */
const UNRELATED_CODES: ReadonlySet<ErrorCode> = new Set([
  'PERMISSION_DENIED',
  'INVALID_AUTH_TOKEN',
  'AUTHENTICATION_FAILED',
  'NO_PASSWORD_USER',
  'CANCELED',
  'CLOSED',
]);

/**
 * Returns an endpoint that has served a linearizable read, and so has every write acknowledged before this call.
 * Without one, it throws NO_LEADER, or with `allowStale` returns the voter that has applied the most.
 */
export async function chooseBackupSource(
  rpc: AdminRpc,
  { clock, rotation, timeoutMs }: BackupSourceDeps,
  { endpoint: named, allowStale = false, signal, timeout = timeoutMs }: BackupOptions,
): Promise<BackupSource> {
  const left = timeLeft(clock, { signal, timeout }, 1);
  const step = () => ({ signal, timeout: Math.min(timeout * STEP_SHARE, STEP_MS_MAX, left().timeout ?? Infinity) });
  const statusOf = async (options: AdminCallOptions) => {
    const { response, endpoint } = await rpc.read(await maintenanceService(), 'status', {}, options);
    return { ...response, endpoint };
  };
  const probe = (options: AdminCallOptions) => rpc.read(KVDefinition, 'range', PROBE, options);

  const first = await statusOf({ endpoint: named, signal, timeout });
  const isConfirmed =
    first.leader !== 0n &&
    (await probe({ ...step(), endpoint: first.endpoint }).then(
      () => true,
      () => false,
    ));
  if (isConfirmed) return { endpoint: first.endpoint };

  const others = named === undefined ? rotation.addresses.filter((endpoint) => endpoint !== first.endpoint) : [];
  const results = await Promise.allSettled(others.map((endpoint) => statusOf({ ...step(), endpoint })));
  const members = [first, ...results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))]
    .filter(({ header }) => header?.clusterId === first.header?.clusterId)
    .toSorted((a, b) => Number(a.isLearner) - Number(b.isLearner) || Number(b.raftAppliedIndex - a.raftAppliedIndex));
  const { endpoint, isLearner } = members[0] ?? first;
  const leaderSilence = describeLeaderSilence(rpc, { ...step(), endpoint });
  try {
    // During an election, these reads wait for the new leader.
    const confirmed = await Promise.any(members.map((member) => probe({ ...left(), endpoint: member.endpoint })));
    return { endpoint: confirmed.endpoint };
  } catch (error) {
    const failures: readonly QuorateError[] = (error as AggregateError).errors;
    // A learner serves no linearizable read, even with a quorum.
    const refusal = failures.find(({ code }) => isLearner || UNRELATED_CODES.has(code));
    if (refusal !== undefined && !allowStale) throw refusal;
    const detail = `no quorum confirmed the state of ${endpoint}${await leaderSilence}`;
    if (allowStale) return { endpoint, warning: `the backup may be stale: ${detail}` };
    throw new QuorateError('NO_LEADER', { detail, member: endpoint, cause: failures[0] });
  }
}

/** Returns a clause on how long the member has had no leader. It is empty if the member has one or does not report it. */
async function describeLeaderSilence(rpc: AdminRpc, options: AdminCallOptions): Promise<string> {
  const report = await rpc.read(await diagnosisService(), 'look', {}, options).catch(() => undefined);
  if (report?.response.leader !== 0n) return '';
  return `, which has had no leader for at least ${report.response.leaderSilenceMs / 1_000n}s`;
}
