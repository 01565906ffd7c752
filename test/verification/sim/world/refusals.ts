/**
 * Refused peer connections, which make a member assume that the peer has exited. Before the other faults begin, a drill
 * checks that false reports to a minority depose no leader, and that true reports elect a leader early.
 */
import type { Random } from '../../../../server/lib/random.ts';
import type { NodeId } from '../../../../server/raft/types.ts';
import { between, chance, pick, shuffled, streamOf } from '../../../../testing/virtual/draws.ts';
import type { Incarnation } from './host.ts';
import type { Workload } from './workload-deps.ts';
import type { World } from './world.ts';

/** An early election must end within this many heartbeat intervals. The shortest election timeout is five. */
const EARLY_HEARTBEATS_MAX = 3.5;
const FALSE_REPORTS_EVERY_MS = 1_500;

export class Refusals {
  readonly #world: World;
  readonly #random: Random;

  constructor(world: World) {
    this.#world = world;
    this.#random = streamOf(world.plan.seed, 'refusals');
  }

  /** Runs the drill on a cluster without faults, then sends false reports until the fault phase ends. */
  async start(workload: Pick<Workload, 'start'>): Promise<void> {
    const world = this.#world;
    this.#setFaulty(false);
    // Appends would correct a false report before its first pre-vote, so the clients start afterwards.
    if (world.plan.voters >= 3) await this.#deceiveMinority();
    workload.start();
    if (world.plan.voters >= 3) await this.#killLeader();
    this.#setFaulty(true);
    world.onReset = (member, peer) => member.receiver?.exited(peer);
    this.#reportFalsely();
  }

  #setFaulty(isFaulty: boolean): void {
    const world = this.#world;
    for (const part of [world, world.network, world.conditions]) part.isFaulty = isFaulty;
  }

  /** Waits until every voter follows the leader. */
  async #stableCluster(): Promise<{ leader: Incarnation; term: number; followers: readonly Incarnation[] }> {
    const world = this.#world;
    const followers = () =>
      world.running.filter(({ running: { node } }) => node.leader === world.leader?.host.id && node.leader !== node.id);
    const isStable = await world.until(() => followers().length === world.plan.voters - 1, 20 * world.plan.electionMs);
    const { leader } = world;
    if (!isStable || leader === undefined) throw new Error('a cluster without faults has no leader');
    return { leader, term: leader.running.node.core.term, followers: shuffled(this.#random, followers()) };
  }

  async #deceiveMinority(): Promise<void> {
    const { plan } = this.#world;
    const { leader, term, followers } = await this.#stableCluster();
    // Two minorities take turns. Together they are a majority, but the first has its leader back when the second starts.
    for (const minority of [followers.slice(0, followers.length / 2), followers.slice(followers.length / 2)]) {
      for (const member of minority) this.#report(member, leader.host.id);
      for (const member of followers) this.#report(member, pick(this.#random, minority).host.id);
      await this.#world.sleep(2 * plan.heartbeatMs);
    }
    if (this.#world.running.some(({ running }) => running.node.core.term > term))
      this.#world.report('leader-stays', `false reports to a minority deposed m${leader.host.id}`);
  }

  async #killLeader(): Promise<void> {
    const world = this.#world;
    const { heartbeatMs, voters, faults } = world.plan;
    const { leader, followers } = await this.#stableCluster();
    // Two survivors on an ordered link never split their votes, even if their pre-votes cross or a report is late.
    const isExact = voters === 3 && faults.messageDelay === undefined;
    const slowMs = isExact ? pick(this.#random, [0, 0.3 * heartbeatMs]) : 0;
    const lateMs = isExact ? pick(this.#random, [0, heartbeatMs]) : 0;
    this.#slow(followers, slowMs);
    // One follower misses the last entries, so that it cannot win.
    const lagging = pick(this.#random, followers).host.id;
    world.network.cut(leader.host.id, lagging);
    await world.sleep(pick(this.#random, [0, heartbeatMs]));
    world.end(leader, undefined, 'is killed');
    world.network.reconnect(leader.host.id, lagging);
    // A connection closes only after its last message has arrived.
    await world.sleep(2);
    for (const member of followers)
      world.time.after(member.host.id === lagging ? lateMs : 0, () => this.#report(member, leader.host.id));
    if (!(await world.until(() => world.leader !== undefined, EARLY_HEARTBEATS_MAX * heartbeatMs)))
      world.report('early-election', `no leader ${EARLY_HEARTBEATS_MAX} heartbeats after m${leader.host.id} exited`);
    this.#slow(followers, -slowMs);
    world.start(leader.host);
  }

  #slow(members: readonly Incarnation[], ms: number): void {
    for (const from of members) for (const to of members) this.#world.network.slow(from.host.id, to.host.id, ms);
  }

  /** Deceives any number of members. A majority may then depose a running leader, which must be safe. */
  #reportFalsely(): void {
    const world = this.#world;
    world.time.after(between(this.#random, 0, 2 * FALSE_REPORTS_EVERY_MS), () => {
      if (!world.isFaulty) return;
      const peer = pick(this.#random, [world.leader?.host.id ?? 1n, pick(this.#random, [...world.hosts.keys()])]);
      for (const member of world.running) if (chance(this.#random, 0.7)) this.#report(member, peer);
      this.#reportFalsely();
    });
  }

  #report(member: Incarnation, peer: NodeId): void {
    if (member.host.id === peer) return;
    this.#world.trace.event(() => `m${peer} refuses a connection of m${member.host.id}`, Number(peer));
    member.process.run(() => member.receiver?.exited(peer));
  }
}
