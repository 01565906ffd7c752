/** The parts of a running member from which its metrics are read. */
import type { HeapAccount } from '../lib/heap-account.ts';
import type { Clock } from '../lib/clock.ts';
import type { KvMember } from '../member/kv-member.ts';
import type { RevisionTimes } from '../member/maintenance/revision-times.ts';
import type { SpaceAlarm } from '../member/maintenance/space-alarm.ts';
import type { WorkMonitor } from '../member/work/work-monitor.ts';
import type { PeerTransport } from '../node/ports.ts';
import type { RaftNode } from '../node/raft-node.ts';
import type { Stats } from '../stats/stats.ts';
import type { MemberStore } from '../storage/member-store.ts';
import type { ClusterStats } from './cluster-stats.ts';
import type { GrantStats } from './grant-stats.ts';

/** The sources that each attempt to start the member creates anew. */
export interface MemberSources {
  readonly node: RaftNode;
  readonly member: KvMember;
  readonly space: SpaceAlarm;
  readonly times: Pick<RevisionTimes, 'historyMs'>;
  readonly work: Pick<WorkMonitor, 'report'>;
  readonly store: MemberStore;
  readonly transport: Pick<PeerTransport, 'levelOf'>;
  readonly guard: { readonly awaitedMembers: readonly unknown[]; readonly hasConflict: boolean };
  /** See `RestartCheck.problem`. */
  readonly restartProblem?: () => string | undefined;
  readonly heartbeatMs: number;
  /** 0 means no quota. */
  readonly quotaBytes: number;
  readonly build: Readonly<Record<'version' | 'node' | 'store', string>>;
}

/** The sources that exist before the member starts. */
export interface ProcessSources {
  readonly heap: HeapAccount;
  readonly stats: Stats;
  /** Returns the total bytes written to the log and the storage engine. */
  readonly writtenBytes: () => number;
  readonly clock: Clock;
}

export interface Sources extends MemberSources, ProcessSources {
  readonly cluster: ClusterStats;
  readonly grants: GrantStats;
}
