/**
 * Makes members lag by delaying replication to them, pausing them, and restarting them. At most one member is down at a
 * time, so the cluster stays available.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Random } from '../../../../../server/lib/random.ts';
import type { Cluster, ClusterMember } from '../../../../harness/cluster.ts';
import type { DelayedLinks } from '../../../../harness/delayed-links.ts';

const delayMsMin = 20;
const delayMsMax = 200;
const lagMs = 1_500;
const stopMsMin = 200;
const stopMsMax = 1_500;
const downMsMax = 500;
const longTimeoutMs = 120_000;

export interface LagCounts {
  /** Completed rounds. Each has one delay, one pause and one restart. */
  rounds: number;
  /** The number of restarts that hit the leader. */
  leaders: number;
}

export class LaggingMembers {
  readonly counts: LagCounts = { rounds: 0, leaders: 0 };
  readonly #cluster: Cluster;
  readonly #links: DelayedLinks;
  readonly #random: Random;

  /** `links` are the delaying proxies in front of the members' peer ports, in member order. */
  constructor(cluster: Cluster, links: DelayedLinks, random: Random) {
    this.#cluster = cluster;
    this.#links = links;
    this.#random = random;
  }

  /** Injects faults until `isOver` returns true, then waits until all members are healthy. */
  async run(isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      const slow = await this.#slowDown();
      await delay(lagMs);
      await this.#stopOne(slow);
      await this.#restartOne();
      this.counts.rounds += 1;
    }
    for (const place of this.#cluster.members.keys()) this.#links.delay(place, 0);
    await this.#cluster.untilSettled(longTimeoutMs);
  }

  /** Delays peer traffic to a random follower until the next round, and returns that follower. */
  async #slowDown(): Promise<ClusterMember> {
    const { followers } = await this.#cluster.untilLeadership(longTimeoutMs);
    const slow = followers[this.#random.below(followers.length)];
    if (slow === undefined) throw new Error('there is no follower');
    for (const [place, member] of this.#cluster.members.entries()) {
      this.#links.delay(place, member === slow ? delayMsMin + this.#random.below(delayMsMax - delayMsMin) : 0);
    }
    return slow;
  }

  async #stopOne(member: ClusterMember): Promise<void> {
    member.pause();
    await delay(stopMsMin + this.#random.below(stopMsMax - stopMsMin));
    member.resume();
    await delay(stopMsMin);
  }

  async #restartOne(): Promise<void> {
    const { leader, followers } = await this.#cluster.untilLeadership(longTimeoutMs);
    const isLeader = this.counts.rounds % 2 === 0;
    const member = isLeader ? leader : followers[this.#random.below(followers.length)];
    if (member === undefined) throw new Error('there is nobody to restart');
    if (isLeader) this.counts.leaders += 1;
    member.kill();
    await member.exited();
    await delay(this.#random.below(downMsMax));
    await member.start();
    await this.#cluster.untilSettled(longTimeoutMs);
  }
}
