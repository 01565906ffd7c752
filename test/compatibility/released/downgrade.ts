/** The steps of docs/operations/upgrades.md that return a member to the previous release. */
import { rm } from 'node:fs/promises';
import { expect } from 'vitest';
import { runCtl } from '../../ctl/fake-host.ts';
import type { Cluster, ClusterMember } from '../../harness/cluster.ts';
import type { MemberSpec } from '../../harness/etcd.ts';

const replaced = new WeakSet<MemberSpec>();

/** The option `argsOf` of a cluster whose members `replaceMember` replaces. */
export const joinIfReplaced = (spec: MemberSpec): readonly string[] =>
  replaced.has(spec) ? ['--initial-cluster-state=existing'] : [];

const ctl = (members: readonly ClusterMember[], ...args: readonly string[]) =>
  runCtl([`--endpoints=${members.map(({ spec }) => spec.endpoint).join()}`, ...args]);

/** Replaces the member with an empty one of the release `main`, and waits until all members are healthy. */
export async function replaceMember(cluster: Cluster, member: ClusterMember, main: string): Promise<void> {
  expect(await member.stop()).toEqual({ code: 0, signal: null });
  // The leader refuses the change until the other members have been connected to it for a while.
  await expect.poll(() => ctl(cluster.running, 'members', 'replace', member.name)).toMatchObject({ code: 0 });
  await rm(member.spec.dataDir, { recursive: true });
  replaced.add(member.spec);
  await member.start(main);
  await expect.poll(() => ctl(cluster.members, 'health', '--cluster'), { interval: 500 }).toMatchObject({ code: 0 });
}
