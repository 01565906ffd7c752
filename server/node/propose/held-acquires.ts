/**
 * Lets the leader replicate an acquire of a busy lock together with the next release. Such an acquire only joins the end
 * of a queue, so it gains nothing from a disk write of its own, and the release would have to wait for that write.
 */
import type { Raft } from '../../raft/raft.js';
import type { GrantView } from '../../state/grant/grant-table.js';
import type { Command } from '../../state/model/command.js';
import { LIMITS } from '../limits.js';
import type { Proposals } from './proposals.js';

export interface HeldAcquiresParts {
  readonly raft: Pick<Raft, 'role'>;
  readonly proposals: Pick<Proposals, 'hasWaiting'>;
}

export class HeldAcquires {
  readonly #parts: HeldAcquiresParts;
  #releasedAt = -Infinity;
  #isHolding = false;

  constructor(parts: HeldAcquiresParts) {
    this.#parts = parts;
  }

  /** Whether the waiting proposals stay out of the log for now. */
  get isHolding(): boolean {
    return this.#isHolding;
  }

  /** Call it before `command` joins the waiting proposals. Returns whether it is held. If not, the hold ends. */
  willPropose(command: Command, grants: GrantView, now: number): boolean {
    // A transaction counts as a release, because it may contain one.
    if (command.kind === 'grantRelease' || command.kind === 'txn') this.#releasedAt = now;
    this.#isHolding = this.#canWait(command, grants, now) && (this.#isHolding || !this.#parts.proposals.hasWaiting);
    return this.#isHolding;
  }

  /** Ends the hold. The router calls it on every tick, and when a follower forwards proposals. */
  end(): void {
    this.#isHolding = false;
  }

  #canWait(command: Command, grants: GrantView, now: number): boolean {
    if (command.kind !== 'grantAcquire' || !command.mayWait || this.#parts.raft.role !== 'leader') return false;
    if (now - this.#releasedAt > LIMITS.busyLockMs) return false;
    // A release in flight may grant the lock to the first waiter. That waiter's release then ends the hold.
    const ahead = grants.queue(command.names[0] ?? '')?.waiting[0];
    return ahead?.mode === 'exclusive' && ahead.priority >= command.priority;
  }
}
