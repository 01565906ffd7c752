/**
 * Starts the TLS handshakes of a port, one per event loop iteration. A handshake signs on the event loop, so a burst of
 * them would block Raft and the connected clients. A started handshake holds no slot, and so a slow client delays no
 * other. The connection limit of the port bounds the queue. See contributing/adr/0049-handshake-queue.md.
 */
import type { Socket } from 'node:net';
import type { Clock } from '../../lib/clock.ts';

/** The longest time between two handshakes while the port accepts a burst of connections. */
const ACCEPT_FIRST_MS = 10;
/** The queue stops reading from a connection after this many bytes, which is the size of a TLS record. */
const READ_AHEAD_BYTES_MAX = 16 * 1024;

interface Waiting {
  readonly socket: Socket;
  readonly start: () => void;
}

export class HandshakeQueue {
  readonly #clock: Pick<Clock, 'now' | 'defer'>;
  readonly #onWait: ((ms: number) => void) | undefined;
  /** The connections that have sent their first bytes, oldest first. */
  readonly #waiting: Waiting[] = [];
  #isScheduled = false;
  #isNewestNext = false;
  #hasAccepted = false;
  #startedAt = -Infinity;

  /** `onWait` receives the time that a connection has spent in the queue, also if its client gave up. */
  constructor(clock: Pick<Clock, 'now' | 'defer'>, onWait?: (ms: number) => void) {
    this.#clock = clock;
    this.#onWait = onWait;
  }

  /**
   * Reports that the port has accepted a connection. Node.js accepts one per event loop iteration, so the next handshake
   * yields to further connections. The backlog would otherwise stay in the kernel, which cannot reorder or report it.
   */
  noteAccepted(): void {
    this.#hasAccepted = true;
  }

  /** Calls `handshake` when it is the turn of `socket`, unless the socket has closed. Its bytes are then still unread. */
  add(socket: Socket, handshake: () => void): void {
    const addedAt = this.#clock.now();
    const putBack = readAhead(socket);
    const leave = (): void => {
      const index = this.#waiting.indexOf(entry);
      if (index >= 0) this.#waiting.splice(index, 1);
      this.#onWait?.(this.#clock.now() - addedAt);
    };
    const start = (): void => {
      socket.off('close', leave);
      leave();
      putBack();
      handshake();
    };
    const entry = { socket, start };
    socket.once('close', leave);
    // If the client has already closed the connection, the next event loop iteration reads that before the turn.
    this.#clock.defer(() => {
      if (socket.destroyed) return;
      this.#waiting.push(entry);
      this.#schedule();
    });
  }

  /** Closes the connections that are waiting. */
  clear(): void {
    for (const { socket } of this.#waiting.splice(0)) socket.destroy();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.length === 0) return;
    this.#isScheduled = true;
    this.#clock.defer(() => {
      this.#isScheduled = false;
      if (!this.#hasAccepted || this.#clock.now() - this.#startedAt >= ACCEPT_FIRST_MS) this.#startNext();
      this.#hasAccepted = false;
      this.#schedule();
    });
  }

  /** Alternates between the oldest connection, so that none starves, and the newest, which may have a short timeout. */
  #startNext(): void {
    const isOpen = ({ socket }: Waiting): boolean => !socket.destroyed;
    const next = this.#isNewestNext ? this.#waiting.findLast(isOpen) : this.#waiting.find(isOpen);
    this.#isNewestNext = !this.#isNewestNext;
    this.#startedAt = this.#clock.now();
    next?.start();
  }
}

/**
 * Destroys `socket` when its client closes it, which a socket reports only after its bytes have been read. Returns a
 * function that stops this, and puts the bytes back.
 */
function readAhead(socket: Socket): () => void {
  let bytes = Buffer.alloc(0);
  const read = (): void => {
    const piece = bytes.length < READ_AHEAD_BYTES_MAX ? (socket.read() as Buffer | null) : null;
    if (piece !== null) bytes = Buffer.concat([bytes, piece]);
  };
  const destroy = (): void => void socket.destroy();
  socket.on('readable', read).once('end', destroy);
  read();
  return () => socket.off('readable', read).off('end', destroy).unshift(bytes);
}
