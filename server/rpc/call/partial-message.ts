/** Counts a partly received message against the memory limit, so that unfinished messages cannot exhaust memory. */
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

  /** Sets the number of bytes received so far. Throws TOO_MANY_REQUESTS if they exceed the memory limit. */
  are(bytes: number): void {
    const more = bytes - this.#counted;
    if (more < 0) this.#room.release(-more);
    else if (more < countedBytesMin) return;
    else this.#room.reserve(more);
    this.#counted = bytes;
  }

  /** Releases the counted bytes. It must be called when the message is complete or abandoned. Idempotent. */
  over(): void {
    this.are(0);
  }
}
