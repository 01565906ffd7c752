/** One member of the simulated cluster over all its lives, and one life of it: a process, from its start to its end. */
import type { LeaseMember } from '../../../server/member/lease-member.js';
import type { NodeAuthMember } from '../../../server/member/auth/auth-member.js';
import type { KvMember } from '../../../server/member/kv-member.js';
import type { LearnerPromotion } from '../../../server/membership/learner-promotion.js';
import type { SpaceAlarm } from '../../../server/member/maintenance/space-alarm.js';
import type { RaftNode } from '../../../server/node/raft-node.js';
import type { Features } from '../../../server/node/features.js';
import type { PeerReceiver } from '../../../server/node/ports.js';
import type { LogIndex, NodeId } from '../../../server/raft/types.js';
import type { MemberRecord } from '../../../server/state/model/result.js';
import type { Member } from '../../../server/member/member.js';
import type { GrantTarget } from './grant-door.js';
import type { GrantWaits } from '../checks/grant-waits.js';
import type { MemberProcess } from './member-clock.js';
import type { ServedGrants } from '../checks/served-grants.js';
import type { SessionDoor } from './session-door.js';
import type { SimDisk, WriteMoment } from './sim-disk.js';
import type { SimIdentityFile } from './sim-identity-file.js';
import type { Watched } from '../checks/step-checks.js';
import type { WatchedSums } from '../checks/sums.js';
import type { WatchDoor } from './watch-door.js';

export interface Life {
  readonly slot: Slot;
  /** Of its release. */
  readonly features: Features;
  readonly process: MemberProcess;
  stage: 'booting' | 'running' | 'stopping';
  /** Takes messages: from the node's start to its stop. */
  receiver: PeerReceiver | undefined;
  /** Undefined while it boots. */
  running: Running | undefined;
}

export interface Running {
  readonly node: RaftNode;
  readonly kv: KvMember;
  readonly auth: NodeAuthMember;
  /** How clients reach it. */
  readonly door: Member;
  /** How those who watch do. */
  readonly watches: WatchDoor;
  readonly leaseDoor: LeaseMember;
  readonly grantDoor: GrantTarget;
  readonly servedGrants: ServedGrants;
  /** Those who wait there. */
  readonly grantWaits: GrantWaits;
  /** How clients of the SDK do. */
  readonly sessions: SessionDoor;
  readonly watched: Watched;
  readonly sums: WatchedSums;
  /** Where members are changed by the commands of the product. */
  readonly promotions: LearnerPromotion | undefined;
  /** Where there is a quota. */
  readonly space: SpaceAlarm | undefined;
}

/** Where a crash that is due strikes: at the next such moment of the member. */
export type CrashMoment = WriteMoment | 'beforeSend' | 'afterSend' | 'beforeAnswer' | 'atChunk' | 'anywhere';

export interface Slot {
  readonly id: NodeId;
  readonly disk: SimDisk;
  readonly identityFile: SimIdentityFile;
  /** Its clock, in thousandths of true time. */
  readonly clockRate: number;
  /** For one that joins later. */
  heard: Heard | undefined;
  life: Life | undefined;
  crashAt: CrashMoment | undefined;
  /** The feature level that its release knows, from its next start on. */
  level: number;
  /** It has left for good: nobody starts it again. */
  isGone: boolean;
}

/** Who the members are at an index of the log. */
export interface Heard {
  readonly members: readonly MemberRecord[];
  readonly index: LogIndex;
}
