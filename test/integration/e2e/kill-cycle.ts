/**
 * Kills members with SIGKILL under load and restarts them. Of every four rounds, two kill the leader, one kills a
 * follower, and one kills all members. A round may start while a member is still catching up.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Random } from '../../../server/lib/random.ts';
import type { Cluster, ClusterMember } from '../../harness/cluster.ts';
import type { History } from './history.ts';

export type Victim = 'leader' | 'follower' | 'all';

const victims: readonly Victim[] = ['leader', 'follower', 'leader', 'all'];
/** Upper bounds of the random downtime of a killed member, and of the random pause between rounds. */
const downMsMax = 1_500;
const calmMsMax = 500;
/** Time allowed for recovery once a quorum is running. It covers Node.js startup and an election on a busy machine. */
const recoveryTimeoutMs = 20_000;

export interface Round {
  readonly victim: Victim;
  readonly killed: number;
  /** Time from the kill (for `all`: from the restart) until the next write is acknowledged. */
  readonly recoveryMs: number;
}

export interface KillCycleOptions {
  readonly cluster: Cluster;
  readonly history: History;
  readonly random: Random;
  readonly rounds: number;
}

export async function runKillCycle(options: KillCycleOptions): Promise<readonly Round[]> {
  const rounds: Round[] = [];
  for (let round = 0; round < options.rounds; round += 1) {
    const victim = victims[round % victims.length] ?? 'leader';
    rounds.push(await runRound(victim, options));
    await delay(options.random.below(calmMsMax));
  }
  return rounds;
}

async function runRound(victim: Victim, { cluster, history, random }: KillCycleOptions): Promise<Round> {
  const members = await chooseMembers(victim, cluster, random);
  const recovered = async (sinceMs: number): Promise<number> =>
    (await history.untilAcknowledged(sinceMs, recoveryTimeoutMs)).endMs - sinceMs;
  const killedMs = killAll(members, history);
  const alive = members.length < cluster.members.length ? recovered(killedMs) : undefined;
  await Promise.all([alive, ...members.map((member) => member.exited()), delay(random.below(downMsMax))]);
  await Promise.all(members.map((member) => member.start()));
  const restartedMs = performance.now();
  for (const { name } of members) history.addFault({ type: 'fault', kind: 'restart', member: name, atMs: restartedMs });
  const recoveryMs = (await alive) ?? (await recovered(restartedMs));
  return { victim, killed: members.length, recoveryMs };
}

async function chooseMembers(victim: Victim, cluster: Cluster, random: Random): Promise<readonly ClusterMember[]> {
  const { leader, followers } = await cluster.untilLeadership();
  if (victim === 'all') return cluster.members;
  if (victim === 'leader') return [leader];
  const follower = followers[random.below(followers.length)];
  return follower === undefined ? [] : [follower];
}

function killAll(members: readonly ClusterMember[], history: History): number {
  const times = members.map((member) => member.kill());
  members.forEach(({ name }, index) => {
    history.addFault({ type: 'fault', kind: 'kill', member: name, atMs: times[index] ?? 0 });
  });
  return Math.min(...times);
}
