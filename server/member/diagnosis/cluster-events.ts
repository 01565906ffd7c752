/** A bounded log of the cluster events that this member has observed. It is in memory only, so a restart clears it. */
import type { ByteString } from '../../lib/bytes.ts';
import { type Clock, wallTimeOf } from '../../lib/clock.ts';
import { groupOf, keepRare } from '../../stats/lock-groups.ts';

/** The limit of all events except those about lost locks, revoked leases and failing items. */
export const EVENTS_MAX = 1_000;
/** Events about lost locks and revoked leases have their own limit, because clients can cause any number of them. */
export const LOCK_EVENTS_MAX = 200;
/** Events about failing items have a lower one, because each names many items. */
export const ITEM_EVENTS_MAX = 100;
/** At their limit, such events are reduced to this share, so that the selection does not run for each event. */
const KEPT_SHARE = 3 / 4;

/** The event kinds are public API and never change their meaning. diagnosis.proto documents each. */
export type EventKind =
  | 'member-started'
  | 'leader-known'
  | 'leader-lost'
  | 'leader-slow'
  | 'election-begun'
  | 'election-failed'
  | 'member-changed'
  | 'peer-lost'
  | 'peer-found'
  | 'snapshot-sent'
  | 'snapshot-failed'
  | 'snapshot-installed'
  | 'grant-expired'
  | 'grant-revoked'
  | 'grant-forced'
  | 'grant-stalled'
  | 'grants-lost'
  | 'items-failing'
  | 'lease-revoked'
  | 'leases-expired'
  | 'leases-waiting'
  | 'history-compacted'
  | 'alarm-raised'
  | 'alarm-cleared'
  | 'users-changed'
  | 'warning';

/** The log entry that caused an event. */
export interface EventOrigin {
  /** 0 if the event has no log entry. */
  readonly logIndex: number;
  /** The user who sent the command, or an empty string. */
  readonly user: string;
}

export interface ClusterEvent extends EventOrigin {
  /** A sequence number that increases by one with each event. */
  readonly number: number;
  readonly wallTimeMs: number;
  readonly kind: EventKind;
  readonly text: string;
  /** The lock and user names involved. They are separate from `text` because only administrators may see them. */
  readonly names: string;
  /** The lost lock and its holder. Empty for other events. */
  readonly lock: ByteString;
  readonly client: string;
  /** For a stall or failing items, the kind of object that `lock` names, and the affected parts of a set. */
  readonly subject?: string | undefined;
  readonly item?: string | undefined;
}

/** The fields of an event that need a permission. */
export type EventNames = Pick<ClusterEvent, 'names' | 'lock' | 'client' | 'user' | 'subject' | 'item'>;

type Details = Partial<EventNames & EventOrigin>;

interface KeptEvent extends Omit<ClusterEvent, 'wallTimeMs'> {
  readonly at: number;
}

export class ClusterEvents {
  readonly #clock: Pick<Clock, 'now' | 'wallTime'>;
  readonly #events: KeptEvent[] = [];
  #lockEvents: KeptEvent[] = [];
  #itemEvents: KeptEvent[] = [];
  #lastNumber = 0;

  constructor(clock: Pick<Clock, 'now' | 'wallTime'>) {
    this.#clock = clock;
  }

  /** Adds an event. Its user is appended to its names. */
  add(
    kind: EventKind,
    text: string,
    { names = '', lock = '', client = '', user = '', logIndex = 0, subject, item }: Details = {},
  ): void {
    this.#lastNumber += 1;
    const allNames = [names, user && `by ${JSON.stringify(user)}`].filter((part) => part !== '').join(', ');
    const details = { names: allNames, lock, client, user, logIndex, ...(subject !== undefined && { subject, item }) };
    const event = { number: this.#lastNumber, at: this.#clock.now(), kind, text, ...details };
    if (kind.startsWith('grant') || kind === 'lease-revoked')
      this.#lockEvents = withEvent(this.#lockEvents, event, LOCK_EVENTS_MAX);
    else if (kind === 'items-failing') this.#itemEvents = withEvent(this.#itemEvents, event, ITEM_EVENTS_MAX);
    else if (this.#events.push(event) > EVENTS_MAX) this.#events.shift();
  }

  /** Returns the newest `max` events whose number is greater than `number`, oldest first. */
  after(number: number, max = Infinity): readonly ClusterEvent[] {
    return [...this.#events, ...this.#lockEvents, ...this.#itemEvents]
      .filter((event) => event.number > number)
      .sort((a, b) => a.number - b.number)
      .slice(-max)
      .map(({ at, ...event }) => ({ ...event, wallTimeMs: wallTimeOf(at, this.#clock) }));
  }
}

/** Appends to `events`, and drops those with the most frequent names beyond `max`. */
function withEvent(events: KeptEvent[], event: KeptEvent, max: number): KeptEvent[] {
  if (events.push(event) <= max) return events;
  return keepRare(events, max * KEPT_SHARE, (one) => [one.kind, ...groupOf(one.lock)]);
}
