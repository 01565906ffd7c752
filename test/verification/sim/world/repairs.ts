/**
 * Injects permanent disk loss and repairs it through the real admin API. A member that lost its disk never returns
 * under its ID: the simulated operator asks random members to replace it until that succeeds, and adds and removes
 * other members in between.
 */
import type { Random } from '../../../../server/lib/random.ts';
import type { MemberChange } from '../../../../server/member/member.ts';
import { membersOf } from '../../../../server/raft/membership.ts';
import type { ConfState, NodeId } from '../../../../server/raft/types.ts';
import { startOnCorruptDisk } from './bit-rot.ts';
import { longTail, pick } from '../../../../testing/virtual/draws.ts';
import type { Host } from './host.ts';
import { possibleConfs } from '../checks/possible-confs.ts';
import { drawCut } from '../../../../testing/virtual/disk.ts';
import { decommissionLater } from './decommission.ts';
import type { World } from './world.ts';

/** Maximum number of members that a run creates beyond its initial members and spares. */
const NEW_MEMBERS_MAX = 12;
const RETRY_MS = { from: 100, to: 10_000 } as const;

export class Repairs {
  readonly #world: World;
  /** Members whose removal was requested. It may still take effect at any time. */
  readonly #leaving = new Set<NodeId>();
  /** The member being added. Only one is added at a time. */
  #joining: NodeId | undefined;

  constructor(world: World) {
    this.#world = world;
  }

  loseDisk(random: Random): void {
    const { hosts, checks, faults, trace } = this.#world;
    const host = hosts.get(pick(random, membersOf(checks.reference.now.conf)));
    if (host === undefined || host.isGone || !this.#staysRepairable(host.id)) return;
    faults.add('diskLoss');
    host.isGone = true;
    trace.event(() => `m${host.id} loses its disk`, Number(host.id), 12);
    if (host.incarnation !== undefined) this.#world.end(host.incarnation, drawCut(random), 'is gone');
    // A corrupt disk is handled like a lost one, provided that the member detects the corruption. Check that it does.
    startOnCorruptDisk(this.#world, host);
    const successor = this.#startNewMember();
    if (successor === undefined) return;
    const { id } = successor;
    this.#requestUntilDone(random, { change: 'replace', id, peerUrls: urlsOf(id), replaces: host.id });
  }

  changeMembers(random: Random): void {
    const { plan, checks } = this.#world;
    const members = membersOf(checks.reference.now.conf);
    if (members.length <= plan.voters && random.below(2) === 0) {
      if (this.#joining !== undefined && !members.includes(this.#joining)) return;
      this.#joining = this.#startNewMember()?.id;
      const id = this.#joining;
      if (id !== undefined) this.#requestUntilDone(random, { change: 'add', id, peerUrls: urlsOf(id) });
      return;
    }
    const id = pick(random, members);
    if (this.#world.hosts.get(id)?.isGone === true || !this.#staysRepairable(id)) return;
    this.#leaving.add(id);
    this.#request(random, { change: 'remove', id, peerUrls: [] });
    decommissionLater(this.#world, random, id);
  }

  /**
   * Returns whether the cluster survives the loss of member `id`: in every configuration that may take effect, the
   * remaining voters must outnumber the lost members. They then form a majority, so one of them has each committed
   * entry.
   */
  #staysRepairable(id: NodeId): boolean {
    const isGone = (member: NodeId): boolean => member === id || this.#world.hosts.get(member)?.isGone === true;
    const isThere = (member: NodeId): boolean => !isGone(member) && !this.#leaving.has(member);
    return possibleConfs(this.#world).every(
      (conf: ConfState) => conf.voters.filter(isThere).length > membersOf(conf).filter(isGone).length,
    );
  }

  /** Creates and starts a member that waits to be added. Returns undefined at the limit. */
  #startNewMember(): Host | undefined {
    const { plan, hosts, fastestRate } = this.#world;
    if (hosts.size >= plan.voters + plan.spares + NEW_MEMBERS_MAX) return undefined;
    const host = this.#world.addHost(BigInt(hosts.size + 1), fastestRate);
    this.#world.start(host);
    return host;
  }

  #requestUntilDone(random: Random, change: MemberChange): void {
    const { checks, time } = this.#world;
    if (!this.#world.isFaulty || membersOf(checks.reference.now.conf).includes(change.id)) return;
    this.#request(random, change);
    time.after(longTail(random, RETRY_MS.from, RETRY_MS.to), () => this.#requestUntilDone(random, change));
  }

  #request(random: Random, change: MemberChange): void {
    const { running, trace, faults } = this.#world;
    if (running.length === 0) return;
    const { host, running: target } = pick(random, running);
    const record = (outcome: string): void =>
      trace.event(() => `${change.change} of m${change.id} through m${host.id}: ${outcome}`, Number(change.id), 13);
    target.kvEndpoint.admin.changeMember(change).then(
      () => {
        if (change.change !== 'replace') faults.add('membershipChange');
        record('done');
      },
      (error: unknown) => record(String(error)),
    );
  }
}

function urlsOf(id: NodeId): readonly string[] {
  return [`http://m${id}`];
}
