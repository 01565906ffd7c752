/**
 * Deduplicates the proposals that followers forward to the leader. The network may duplicate or delay them, even into a
 * later term. So a proposal is appended only in the term that it was sent for, and only if its ID (the sender's restart
 * count and a send counter) is new in that term. A proposal may be rejected only if it was certainly never appended,
 * because the sender retries a rejected proposal, which would then be applied twice.
 */
import type { NodeId, Term } from '../../raft/types.ts';
import { LIMITS } from '../limits.ts';

interface Sender {
  readonly boot: number;
  highest: number;
  readonly seen: Set<number>;
  /** The attempt numbers of this follower's forwarded proposals that the leader received but did not append. */
  readonly refused: Set<number>;
}

export interface ForwardKey {
  readonly term: Term;
  readonly from: NodeId;
  readonly boot: number;
  readonly attempt: number;
}

export class SeenForwards {
  /**
   * The Raft term at startup. In terms up to this one, this member may have been the leader before its restart, and may
   * have appended forwarded proposals that it no longer remembers.
   */
  readonly #startupTerm: Term;
  /** The last term in which this member, as the leader, received a forwarded proposal. */
  #term: Term = 0;
  readonly #senders = new Map<NodeId, Sender>();

  constructor(startupTerm: Term) {
    this.#startupTerm = startupTerm;
  }

  /** Returns whether a forwarded proposal is new, and marks it as seen. Call only while leading `key.term`. */
  isNew(key: ForwardKey): boolean {
    if (key.term !== this.#term) {
      this.#term = key.term;
      this.#senders.clear();
    }
    const sender = this.#senderOf(key);
    if (sender === undefined || this.#isSeen(sender, key.attempt)) return false;
    sender.seen.add(key.attempt);
    sender.highest = Math.max(sender.highest, key.attempt);
    if (sender.seen.size > 2 * LIMITS.forwardWindow) prune(sender);
    return true;
  }

  /** Records that a newly forwarded proposal was not appended. Call only while leading `key.term`. */
  refuse(key: ForwardKey): void {
    this.#senderOf(key)?.refused.add(key.attempt);
  }

  /** Returns whether a duplicate forwarded proposal was rejected before, so the leader can resend the rejection. */
  wasRefused(key: ForwardKey): boolean {
    return this.#senderOf(key)?.refused.has(key.attempt) === true;
  }

  /**
   * Whether it is certain that this member never appended the forwarded proposal `key` to its log. Call it only while
   * this member is not the leader of `key.term`.
   */
  isCertainlyNotTaken(key: ForwardKey): boolean {
    if (key.term <= this.#startupTerm || key.term < this.#term) return false;
    if (key.term > this.#term) return true;
    const sender = this.#senders.get(key.from);
    return (
      sender === undefined || sender.boot < key.boot || (sender.boot === key.boot && !this.#isSeen(sender, key.attempt))
    );
  }

  #isSeen(sender: Sender, seq: number): boolean {
    return seq <= sender.highest - LIMITS.forwardWindow || sender.seen.has(seq);
  }

  /**
   * Returns the sender's deduplication state, or undefined if the sender has restarted since and awaits no response.
   */
  #senderOf(key: ForwardKey): Sender | undefined {
    const known = this.#senders.get(key.from);
    if (known !== undefined && known.boot >= key.boot) return known.boot === key.boot ? known : undefined;
    const sender = { boot: key.boot, highest: 0, seen: new Set<number>(), refused: new Set<number>() };
    this.#senders.set(key.from, sender);
    return sender;
  }
}

function prune({ highest, seen, refused }: Sender): void {
  for (const known of [seen, refused]) {
    for (const seq of known) if (seq <= highest - LIMITS.forwardWindow) known.delete(seq);
  }
}
