/** Finds out whether clients reach this member. An open connection is no proof, because its path may drop packets. */
import type { Clock } from './clock.ts';

/** The most connections that one `check` pings. */
export const PINGS_PER_CHECK_MAX = 128;

const API_PATH = /^\/(?:etcdserverpb|quorate\.v1|v3lockpb|v3electionpb)\.(?!Maintenance\/|Diagnosis\/)/;

/** Whether a gRPC path belongs to an application's work. Probes and monitoring often bypass a failed load balancer. */
export function isClientCall(path: string): boolean {
  return API_PATH.test(path);
}

export interface ClientConnection {
  /** Returns a number that grows whenever data arrives from the client. */
  received(): number;
  /** Makes an idle client send data, if the protocol can. */
  ping?(): void;
}

interface Tracked {
  readonly connection: ClientConnection;
  readonly since: number;
  /** The number of the last check that read `received`. */
  check: number;
  received: number;
  isPinged: boolean;
}

export class ClientPresence {
  readonly #clock: Pick<Clock, 'now'>;
  /** Oldest first. The limits of connections and streams bound it. */
  readonly #connections = new Set<Tracked>();
  #checks = 0;
  #wasCalled = false;
  #openCalls = 0;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  /** Records a call that has no lasting connection. */
  called(): void {
    this.#wasCalled = true;
  }

  /** Like `called`, until the returned idempotent function is called. A call can wait long, as for a lock. */
  openCall(): () => void {
    let open = 1;
    this.called();
    this.#openCalls += open;
    return () => {
      this.#openCalls -= open;
      open = 0;
    };
  }

  /** Tracks a connection from its first client call, until the returned function is called. */
  add(connection: ClientConnection): () => void {
    const tracked: Tracked = { connection, since: this.#clock.now(), check: -1, received: 0, isPinged: false };
    this.called();
    this.#connections.add(tracked);
    return () => void this.#connections.delete(tracked);
  }

  /**
   * Returns the age of the oldest connection that has sent data since the previous check, 0 if there were only calls
   * without one, or undefined if no client was active. A connection has at most one unanswered ping.
   */
  check(): number | undefined {
    const wasCalled = this.#wasCalled;
    this.#wasCalled = false;
    this.#checks += 1;
    let pings = 0;
    for (const tracked of this.#connections) {
      const received = tracked.connection.received();
      const hasSent = received !== tracked.received;
      const isActive = hasSent && tracked.check === this.#checks - 1;
      tracked.received = received;
      tracked.check = this.#checks;
      if (hasSent) tracked.isPinged = false;
      if (!tracked.isPinged && pings < PINGS_PER_CHECK_MAX) {
        pings += 1;
        tracked.isPinged = true;
        tracked.connection.ping?.();
      }
      if (isActive) return this.#clock.now() - tracked.since;
    }
    return wasCalled || this.#openCalls > 0 ? 0 : undefined;
  }
}
