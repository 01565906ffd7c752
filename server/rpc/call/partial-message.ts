/** What is there of a message that is not whole yet. It counts as held for its client: one that never ends it would use up the memory. */
import { countedBytesMin, type RequestGate } from './request-limiter.js';

export type RequestRoom = Pick<RequestGate, 'reserve' | 'release'>;

/** A budget without a limit, for the peer port: each peer bounds its own send queues. */
export const UNLIMITED: RequestRoom = { reserve: () => undefined, release: () => undefined };

export class ArrivingBytes {
  readonly #room: RequestRoom;
  #counted = 0;

  constructor(room: RequestRoom) {
    this.#room = room;
  }

  /** `bytes`: that are there by now. Throws TOO_MANY_REQUESTS where there is no room for them. */
  are(bytes: number): void {
    const more = bytes - this.#counted;
    if (more < 0) this.#room.release(-more);
    else if (more < countedBytesMin) return;
    else this.#room.reserve(more);
    this.#counted = bytes;
  }

  /** The message is whole, or will never be: to be called in any case. Safe to call again. */
  over(): void {
    this.are(0);
  }
}
