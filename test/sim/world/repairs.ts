/**
 * Injects permanent disk loss and repairs it through the real admin API. A member that lost its disk never returns
 * under its ID: the simulated operator asks random members to replace it until that succeeds, and adds and removes
 * other members in between.
 */
import type { Random } from '../../../server/lib/random.js';
import type { MemberChange } from '../../../server/member/member.js';
import { membersOf } from '../../../server/raft/membership.js';
import type { ConfState, NodeId } from '../../../server/raft/types.js';
import { startOnRottenDisk } from './bit-rot.js';
import { longTail, pick } from '../plan/draws.js';
import type { Slot } from './life.js';
import { possibleConfs } from '../checks/possible-confs.js';
import { drawCut } from './sim-disk.js';
import { switchOffLater } from './switch-off.js';
import type { World } from './world.js';

/** Maximum number of members that a run creates beyond its initial members and spares. */
const NEWCOMERS_MAX = 12;
const ASK_AGAIN_MS = { from: 100, to: 10_000 } as const;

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
    const { slots, checks, faults, trace } = this.#world;
    const slot = slots.get(pick(random, membersOf(checks.reference.now.conf)));
    if (slot === undefined || slot.isGone || !this.#staysRepairable(slot.id)) return;
    faults.add('diskLoss');
    slot.isGone = true;
    trace.event(() => `m${slot.id} loses its disk`, Number(slot.id), 12);
    if (slot.life !== undefined) this.#world.end(slot.life, drawCut(random), 'is gone');
    // A corrupt disk is handled like a lost one, provided that the member detects the corruption. Check that it does.
    startOnRottenDisk(this.#world, slot);
    const successor = this.#newcomer();
    if (successor === undefined) return;
    const { id } = successor;
    this.#askUntilDone(random, { change: 'replace', id, peerUrls: urlsOf(id), replaces: slot.id });
  }

  changeMembers(random: Random): void {
    const { plan, checks } = this.#world;
    const members = membersOf(checks.reference.now.conf);
    if (members.length <= plan.voters && random.below(2) === 0) {
      if (this.#joining !== undefined && !members.includes(this.#joining)) return;
      this.#joining = this.#newcomer()?.id;
      const id = this.#joining;
      if (id !== undefined) this.#askUntilDone(random, { change: 'add', id, peerUrls: urlsOf(id) });
      return;
    }
    const id = pick(random, members);
    if (this.#world.slots.get(id)?.isGone === true || !this.#staysRepairable(id)) return;
    this.#leaving.add(id);
    this.#ask(random, { change: 'remove', id, peerUrls: [] });
    switchOffLater(this.#world, random, id);
  }

  /**
   * Returns whether the cluster survives the loss of member `id`: in every configuration that may take effect, the
   * remaining voters must outnumber the lost members. They then form a majority, so one of them has each committed
   * entry.
   */
  #staysRepairable(id: NodeId): boolean {
    const isGone = (member: NodeId): boolean => member === id || this.#world.slots.get(member)?.isGone === true;
    const isThere = (member: NodeId): boolean => !isGone(member) && !this.#leaving.has(member);
    return possibleConfs(this.#world).every(
      (conf: ConfState) => conf.voters.filter(isThere).length > membersOf(conf).filter(isGone).length,
    );
  }

  /** Creates and starts a member that waits to be added. Returns undefined at the limit. */
  #newcomer(): Slot | undefined {
    const { plan, slots, fastestRate } = this.#world;
    if (slots.size >= plan.voters + plan.spares + NEWCOMERS_MAX) return undefined;
    const slot = this.#world.addSlot(BigInt(slots.size + 1), fastestRate);
    this.#world.start(slot);
    return slot;
  }

  #askUntilDone(random: Random, change: MemberChange): void {
    const { checks, time } = this.#world;
    if (!this.#world.isFaulty || membersOf(checks.reference.now.conf).includes(change.id)) return;
    this.#ask(random, change);
    time.after(longTail(random, ASK_AGAIN_MS.from, ASK_AGAIN_MS.to), () => this.#askUntilDone(random, change));
  }

  #ask(random: Random, change: MemberChange): void {
    const { running, trace, faults } = this.#world;
    if (running.length === 0) return;
    const { slot, running: asked } = pick(random, running);
    const told = (outcome: string): void =>
      trace.event(() => `${change.change} of m${change.id} through m${slot.id}: ${outcome}`, Number(change.id), 13);
    asked.door.admin.changeMember(change).then(
      () => {
        if (change.change !== 'replace') faults.add('membershipChange');
        told('done');
      },
      (error: unknown) => told(String(error)),
    );
  }
}

function urlsOf(id: NodeId): readonly string[] {
  return [`http://m${id}`];
}
