/**
 * A simulated operator who transfers leadership and changes membership directly on the leader's Raft node. It follows
 * the usual rules: promote a learner only after it has caught up, never remove a member that the quorum needs, and
 * never reuse an ID.
 */
import type { Random } from '../../../../server/lib/random.ts';
import type { ConfChange } from '../../../../server/raft/membership.ts';
import { quorumSize } from '../../../../server/raft/quorum.ts';
import type { RaftStatus } from '../../../../server/raft/raft.ts';
import type { ConfState, NodeId } from '../../../../server/raft/types.ts';
import { pick } from '../../../../testing/virtual/draws.ts';
import { decommissionLater } from './decommission.ts';
import type { World } from './world.ts';

/** Maximum number of members that a run creates beyond its initial members and spares. */
const REPLACEMENTS_MAX = 3;
/** A learner may be promoted when it is at most this many entries behind. */
const PROMOTE_BEHIND_MAX = 10;

export class Operator {
  readonly #world: World;
  readonly #idsMax: number;
  /** Members whose removal was proposed. The proposal may never commit. */
  readonly #removed = new Set<NodeId>();

  constructor(world: World) {
    this.#world = world;
    const { voters, spares } = world.plan;
    this.#idsMax = voters + spares + REPLACEMENTS_MAX;
  }

  transferLeadership(random: Random): void {
    const { leader, faults, trace } = this.#world;
    if (leader === undefined) return;
    const { node } = leader.running;
    const to = pick(random, node.core.conf.voters);
    leader.process.run(() => {
      if (!this.#world.isFaulty || !node.transferLeadership(to)) return;
      faults.add('leaderTransfer');
      trace.event(() => `m${node.id} is asked to hand over to m${to}`, Number(node.id), Number(to), 9);
    });
  }

  changeMembers(random: Random): void {
    const { leader, faults, trace } = this.#world;
    if (leader === undefined) return;
    const { node } = leader.running;
    const change = this.#drawChange(random, node.status());
    if (change === undefined) return;
    leader.process.run(() => {
      // A paused process runs this callback later, possibly after the fault phase has ended.
      if (!this.#world.isFaulty) return;
      const result = node.proposeConfChange(change);
      trace.event(
        () => `m${node.id} is asked to ${change.kind} m${change.id}: ${result.ok ? 'accepted' : result.reason}`,
        Number(node.id),
        Number(change.id),
        10,
      );
      if (!result.ok) return;
      faults.add('membershipChange');
      if (change.kind === 'remove') decommissionLater(this.#world, random, change.id);
    });
  }

  #drawChange(random: Random, status: RaftStatus): ConfChange | undefined {
    const { conf } = status;
    const choices = [
      () => this.#join(random, conf),
      () => this.#promote(random, status),
      () => this.#remove(random, conf),
    ];
    return pick(random, choices)();
  }

  /** Returns a change that adds a waiting spare, or else a new member, which it also starts. */
  #join(random: Random, conf: ConfState): ConfChange | undefined {
    const { hosts } = this.#world;
    const known = [...conf.voters, ...conf.learners];
    if (known.length >= this.#world.plan.voters + Math.max(1, this.#world.plan.spares)) return undefined;
    const waiting = [...hosts.values()].filter(({ id, isGone }) => !isGone && !known.includes(id) && !this.#wasIn(id));
    let id = waiting[0]?.id;
    if (id === undefined) {
      if (hosts.size >= this.#idsMax) return undefined;
      id = BigInt(hosts.size + 1);
      // The clients' clock rates were drawn against the fastest existing member, so a new member must not be faster.
      this.#world.start(this.#world.addHost(id, this.#world.fastestRate));
    }
    return { kind: random.below(4) === 0 ? 'addVoter' : 'addLearner', id };
  }

  #wasIn(id: NodeId): boolean {
    return id <= BigInt(this.#world.plan.voters) || this.#removed.has(id);
  }

  #promote(random: Random, { conf, peers, lastIndex }: RaftStatus): ConfChange | undefined {
    const ready = peers.filter(
      ({ id, match, recentActive }) =>
        conf.learners.includes(id) && recentActive && match + PROMOTE_BEHIND_MAX >= lastIndex,
    );
    return ready.length === 0 ? undefined : { kind: 'promote', id: pick(random, ready).id };
  }

  #remove(random: Random, { voters, learners }: ConfState): ConfChange | undefined {
    const id = pick(random, [...voters, ...learners]);
    const rest = voters.filter((voter) => voter !== id);
    const started = rest.filter((voter) => this.#world.hosts.get(voter)?.incarnation !== undefined);
    if (rest.length === 0 || started.length < quorumSize(rest.length)) return undefined;
    this.#removed.add(id);
    return { kind: 'remove', id };
  }
}
