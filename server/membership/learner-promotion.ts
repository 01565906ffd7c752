/** On the leader, promotes learners that were added as future voters as soon as they have caught up. */
import type { Clock, Timer } from '../lib/clock.js';
import type { RaftNode } from '../node/raft-node.js';
import { type Admin, AS_MEMBER } from '../member/member.js';

const POLL_MS = 200;
/** A learner may be promoted when it is at most this many entries behind: one round trip closes that gap. */
const ENTRIES_BEHIND_MAX = 100;

export class LearnerPromotion {
  readonly #node: Pick<RaftNode, 'id' | 'leader' | 'machine' | 'status'>;
  readonly #member: Pick<Admin, 'changeMember'>;
  readonly #clock: Clock;
  #timer: Timer | undefined;

  constructor(
    node: Pick<RaftNode, 'id' | 'leader' | 'machine' | 'status'>,
    member: Pick<Admin, 'changeMember'>,
    clock: Clock,
  ) {
    this.#node = node;
    this.#member = member;
    this.#clock = clock;
  }

  start(): void {
    this.#timer = this.#clock.setTimer(() => void this.#poll(), POLL_MS);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async #poll(): Promise<void> {
    const id = this.#ready();
    // A failed promotion is retried at the next poll.
    if (id !== undefined)
      await this.#member.changeMember({ change: 'promote', id, peerUrls: [] }, AS_MEMBER).catch(() => undefined);
    if (this.#timer !== undefined) this.start();
  }

  #ready(): bigint | undefined {
    const node = this.#node;
    if (node.leader !== node.id) return undefined;
    const waiting = node.machine.members().filter(({ willVote }) => willVote === true);
    if (waiting.length === 0) return undefined;
    const { peers, lastIndex, conf } = node.status();
    return peers.find(
      ({ id, match, recentActive }) =>
        recentActive &&
        match >= lastIndex - ENTRIES_BEHIND_MAX &&
        conf.learners.includes(id) &&
        waiting.some((member) => member.id === id),
    )?.id;
  }
}
