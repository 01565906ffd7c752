/** Keeps a member without data from bootstrapping with, or joining, a peer whose feature level is below the floor. */
import { shareAddress } from '../lib/endpoint-url.js';
import { floorRefusal } from '../lib/feature-level.js';
import { probeLevel } from '../rpc/peer/level-probe.js';
import type { PeerTarget } from '../rpc/peer/peer-client.js';
import type { Description } from '../storage/codec/description.js';
import { levelInDiskId } from '../storage/data-dir/bootstrap-disks.js';
import { isRestoreId } from '../storage/data-dir/identity.js';

/** Returns why this member must not bootstrap with the initial member `peer`, or undefined if its release is supported. */
export function bootstrapRefusal(peer: bigint, { members, bootstrapDisks, level }: Description): string | undefined {
  const disk = bootstrapDisks.get(peer);
  if (members.length > 0 || disk === undefined || isRestoreId(disk)) return undefined;
  return floorRefusal(peer, level ?? levelInDiskId(disk));
}

/** Rejects if the cluster that `target` has described runs a release below the floor. */
export async function checkClusterRelease(target: PeerTarget, description: Description): Promise<void> {
  if (description.level !== undefined) return;
  const started = description.members.filter(({ name, isRemoved }) => name !== '' && isRemoved !== true);
  const responder = started.find(({ peerUrls }) => shareAddress(peerUrls, [target.url]));
  const check = async (member: bigint, url: string): Promise<void> => {
    const level = await probeLevel({ ...target, url }, description.clusterId, member);
    const refusal = level === undefined ? undefined : floorRefusal(member, level);
    if (refusal !== undefined) throw new Error(refusal);
  };
  if (responder !== undefined) return check(responder.id, target.url);
  // A handshake must name its recipient, which is unknown behind an alias or a load balancer.
  await Promise.all(started.flatMap(({ id, peerUrls }) => peerUrls.map((url) => check(id, url))));
}
