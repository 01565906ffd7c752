/** Keeps a member without data from bootstrapping with, or joining, a peer whose feature level is below the floor. */
import { floorRefusal } from '../lib/feature-level.ts';
import { memberName } from '../lib/member-name.ts';
import type { Description } from '../storage/codec/description.ts';
import { isRestoreId } from '../storage/data-dir/identity.ts';

/** Returns why this member must not bootstrap with the initial member `peer`, or undefined if its release is supported. */
export function bootstrapRefusal(peer: bigint, { members, bootstrapDisks, level }: Description): string | undefined {
  const disk = bootstrapDisks.get(peer);
  if (members.length > 0 || disk === undefined || isRestoreId(disk)) return undefined;
  return floorRefusal(memberName(peer), level);
}

/** Throws if the member at `url`, which has described its cluster, runs a release below the floor. */
export function checkClusterRelease(url: string, { level }: Description): void {
  const refusal = floorRefusal(`the member at ${url}`, level);
  if (refusal !== undefined) throw new Error(refusal);
}
