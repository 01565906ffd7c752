/** The IDs and permits that a client has reserved in the cluster and hands out locally. */
import { KeyedQueue } from '../../calls/keyed-queue.ts';
import { BoundedMap } from '../../lib/bounded-map.ts';
import type { Clock } from '../../lib/clock.ts';

/** The names for which a client keeps a reservation. Dropping one wastes its rest, which is safe. */
const NAMES_MAX = 10_000;
/** The calls that may wait for a reservation. It equals the client's limit of pending calls. */
const WAITING_MAX = 65_536;

/** All recipe objects of one name share a reservation, so a program may create such an object for each request. */
export class Reservations<Reservation> {
  readonly byName = new BoundedMap<string, Reservation>(NAMES_MAX);
  /** Lets one call per name renew the reservation while the others wait. */
  readonly queue: KeyedQueue;

  constructor(clock: Clock) {
    this.queue = new KeyedQueue(clock, WAITING_MAX);
  }
}
