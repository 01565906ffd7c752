/** A bounded log of the cluster events that this member has observed. It is in memory only, so a restart clears it. */
import { type Clock, wallTimeOf } from '../../lib/clock.js';

export const EVENTS_MAX = 1_000;

/** The event kinds are public API and never change their meaning. diagnosis.proto documents each. */
export type EventKind =
  | 'member-started'
  | 'leader-known'
  | 'leader-lost'
  | 'election-begun'
  | 'election-failed'
  | 'member-changed'
  | 'peer-lost'
  | 'peer-found'
  | 'snapshot-sent'
  | 'snapshot-failed'
  | 'snapshot-installed'
  | 'grant-forced'
  | 'leases-expired'
  | 'history-compacted'
  | 'alarm-raised'
  | 'alarm-cleared'
  | 'users-changed'
  | 'warning';

export interface ClusterEvent {
  /** A sequence number that increases by one with each event. */
  readonly number: number;
  readonly wallTimeMs: number;
  readonly kind: EventKind;
  readonly text: string;
  /** The lock and user names involved. They are separate from `text` because only administrators may see them. */
  readonly names: string;
}

interface KeptEvent extends Omit<ClusterEvent, 'wallTimeMs'> {
  readonly at: number;
}

export class ClusterEvents {
  readonly #clock: Pick<Clock, 'now' | 'wallTime'>;
  readonly #events: KeptEvent[] = [];
  #lastNumber = 0;

  constructor(clock: Pick<Clock, 'now' | 'wallTime'>) {
    this.#clock = clock;
  }

  add(kind: EventKind, text: string, names = ''): void {
    this.#lastNumber += 1;
    this.#events.push({ number: this.#lastNumber, at: this.#clock.now(), kind, text, names });
    if (this.#events.length > EVENTS_MAX) this.#events.shift();
  }

  /** Returns the newest `max` events whose number is greater than `number`, oldest first. */
  after(number: number, max = EVENTS_MAX): readonly ClusterEvent[] {
    return this.#events
      .filter((event) => event.number > number)
      .slice(-max)
      .map(({ at, ...event }) => ({ ...event, wallTimeMs: wallTimeOf(at, this.#clock) }));
  }
}
