/** A member's description of its cluster, sent to a peer that is about to join or bootstrap. */
import { DescribeReply } from '../../../proto/gen/quorate/internal/peer.ts';
import { FEATURE_LEVEL } from '../../lib/feature-level.ts';
import type { MemberRecord } from '../../state/model/result.ts';
import type { BootstrapDisks } from '../data-dir/bootstrap-disks.ts';
import type { NamedPeer } from '../data-dir/identity.ts';
import { memberFrom, memberMessage } from './codec.ts';

export interface Description {
  readonly clusterId: bigint;
  /** Includes removed members. Empty if the responding member has not bootstrapped the cluster yet. */
  readonly members: readonly MemberRecord[];
  readonly bootstrapDisks: BootstrapDisks;
  /** Undefined if the member is still starting. */
  readonly hasLeader?: boolean | undefined;
  /** During a pending restore, the cluster ID of the founder that the member has chosen, or 0. */
  readonly vote?: bigint | undefined;
  /** If the cluster is provisional, the members of which a majority has yet to join. */
  readonly awaitedMembers?: readonly NamedPeer[];
  /** A member whose ID derives from its peer URLs and the responder's current cluster token. */
  readonly tokenMember?: bigint | undefined;
  /** The highest feature level that the responder supports. `encodeDescription` sets it. Releases before 0.11.0 omit it. */
  readonly level?: number | undefined;
}

export function encodeDescription(description: Description): Buffer {
  const { members, bootstrapDisks, ...others } = description;
  const awaitedMembers = (description.awaitedMembers ?? []).map(({ name, peerUrls }) => ({
    name,
    peerUrls: [...peerUrls],
  }));
  const disks = [...bootstrapDisks].map(([member, disk]) => ({ member, disk }));
  const message = {
    ...others,
    members: members.map(memberMessage),
    founders: disks,
    awaitedMembers,
    level: FEATURE_LEVEL,
  };
  return Buffer.from(DescribeReply.encode(message).finish());
}

export function decodeDescription(bytes: Buffer): Description {
  const { members, founders, ...others } = DescribeReply.decode(bytes);
  const disks = new Map(founders.map(({ member, disk }) => [member, disk]));
  return { ...others, members: members.map(memberFrom), bootstrapDisks: disks };
}
