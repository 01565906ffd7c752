/**
 * Waits for a PING round trip. Frames arrive in order, so by then every frame that the client sent before its
 * acknowledgment has arrived too.
 */
import type { Clock, Timer } from '../../lib/clock.ts';

/** The longest wait for a PING acknowledgment. After that, the round trip is treated as complete. */
const ROUND_TRIP_MS_MAX = 1_000;

export class RoundTrips {
  readonly #clock: Pick<Clock, 'setTimer' | 'defer'>;
  readonly #ping: (payload: Buffer) => void;
  /** The callbacks that wait for a PING ack, by PING payload. The payload 0 is reserved for keepalive pings. */
  readonly #pending = new Map<bigint, () => void>();
  #lastId = 0n;

  constructor(clock: Pick<Clock, 'setTimer' | 'defer'>, ping: (payload: Buffer) => void) {
    this.#clock = clock;
    this.#ping = ping;
  }

  /** Calls `done` after one round trip, unless the returned timer is canceled first. */
  start(done: () => void): Timer {
    this.#lastId += 1n;
    const id = this.#lastId;
    const cancel = (): void => {
      timer.cancel();
      this.#pending.delete(id);
    };
    const finish = (): void => {
      cancel();
      done();
    };
    const timer = this.#clock.setTimer(finish, ROUND_TRIP_MS_MAX);
    this.#pending.set(id, finish);
    const payload = Buffer.alloc(8);
    payload.writeBigUInt64BE(id);
    this.#ping(payload);
    return { cancel };
  }

  acknowledge(payload: Buffer): void {
    const id = payload.readBigUInt64BE();
    // Deferred so that frames that arrive together with the PING ack, such as RST_STREAM, are processed first.
    if (this.#pending.has(id)) this.#clock.defer(() => this.#pending.get(id)?.());
  }
}
