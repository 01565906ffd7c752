/** A member's description of its cluster, sent to a peer that is about to join or bootstrap. */
import { DescribeReply } from '@quorate/proto/quorate/internal/peer.js';
import type { MemberRecord } from '../../state/model/result.js';
import type { BootstrapDisks } from '../data-dir/bootstrap-disks.js';
import { memberFrom, memberMessage } from './codec.js';

export interface Description {
  readonly clusterId: bigint;
  /** Includes removed members. Empty if the responding member has not bootstrapped the cluster yet. */
  readonly members: readonly MemberRecord[];
  readonly founders: BootstrapDisks;
}

export function encodeDescription({ clusterId, members, founders }: Description): Buffer {
  const disks = [...founders].map(([member, disk]) => ({ member, disk }));
  const message = { clusterId, members: members.map(memberMessage), founders: disks };
  return Buffer.from(DescribeReply.encode(message).finish());
}

export function decodeDescription(bytes: Buffer): Description {
  const { clusterId, members, founders } = DescribeReply.decode(bytes);
  const disks = new Map(founders.map(({ member, disk }) => [member, disk]));
  return { clusterId, members: members.map(memberFrom), founders: disks };
}
