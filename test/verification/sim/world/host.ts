/**
 * A `Host` is a simulated member's machine and survives restarts. An `Incarnation` is one process on that host, from
 * its start to its exit or crash.
 */
import type { LeaseMember } from '../../../../server/member/lease-member.ts';
import type { NodeAuthMember } from '../../../../server/member/auth/auth-member.ts';
import type { KvMember } from '../../../../server/member/kv-member.ts';
import type { LearnerPromotion } from '../../../../server/membership/learner-promotion.ts';
import type { SpaceAlarm } from '../../../../server/member/maintenance/space-alarm.ts';
import type { RaftNode } from '../../../../server/node/raft-node.ts';
import type { Features } from '../../../../server/node/options.ts';
import type { PeerReceiver } from '../../../../server/node/ports.ts';
import type { LogIndex, NodeId } from '../../../../server/raft/types.ts';
import type { MemberRecord } from '../../../../server/state/model/result.ts';
import type { GrantTarget } from './grant-endpoint.ts';
import type { GrantWaits } from '../checks/grant-waits.ts';
import type { KvEndpoint } from './kv-endpoint.ts';
import type { SimProcess } from '../../../../testing/virtual/process.ts';
import type { ServedGrants } from './served-grants.ts';
import type { SessionEndpoint } from './session-endpoint.ts';
import type { WriteMoment } from '../../../../testing/virtual/device.ts';
import type { SimDisk } from './sim-disk.ts';
import type { SimIdentityFile } from '../../../../testing/virtual/identity-file.ts';
import type { Watched } from '../checks/step-checks.ts';
import type { WatchedHashes } from '../checks/member-hashes.ts';
import type { WatchEndpoint } from './watch-endpoint.ts';

export interface Incarnation {
  readonly host: Host;
  /** The features that this process's release supports. */
  readonly features: Features;
  readonly process: SimProcess;
  stage: 'booting' | 'running' | 'stopping';
  /** Receives peer messages. Defined from the start of the node until its stop. */
  receiver: PeerReceiver | undefined;
  /** Undefined until startup completes. */
  running: Running | undefined;
}

export interface Running {
  readonly node: RaftNode;
  readonly kv: KvMember;
  readonly auth: NodeAuthMember;
  readonly kvEndpoint: KvEndpoint;
  readonly watches: WatchEndpoint;
  readonly leaseEndpoint: Omit<LeaseMember, 'boundLeases'>;
  readonly grantEndpoint: GrantTarget;
  readonly servedGrants: ServedGrants;
  /** Checks that this member wakes its waiters and observers. */
  readonly grantWaits: GrantWaits;
  /** Serves the streams of SDK clients. */
  readonly sessions: SessionEndpoint;
  readonly watched: Watched;
  readonly sums: WatchedHashes;
  /** Defined only in runs with disk loss, which change membership through the real admin API. */
  readonly promotions: LearnerPromotion | undefined;
  /** Defined only in runs that limit space. */
  readonly space: SpaceAlarm | undefined;
}

/** A crash point. A scheduled crash happens when the member next reaches that point. */
export type CrashMoment = WriteMoment | 'beforeSend' | 'afterSend' | 'beforeAnswer' | 'atChunk' | 'anywhere';

export interface Host {
  readonly id: NodeId;
  readonly disk: SimDisk;
  readonly identityFile: SimIdentityFile;
  /** Rate of the host's monotonic clock, in thousandths of true time. */
  readonly clockRate: number;
  /** The member list that this member discovered when it joined. Undefined for initial members. */
  discovered: DiscoveredMembers | undefined;
  incarnation: Incarnation | undefined;
  crashAt: CrashMoment | undefined;
  /** The feature level of the installed release. A change takes effect at the next start. */
  level: number;
  /** The member is permanently gone and is never restarted. */
  isGone: boolean;
}

/** The member list as of a log index. */
export interface DiscoveredMembers {
  readonly members: readonly MemberRecord[];
  readonly index: LogIndex;
}
