/** Frames on their way out: all that are written in one turn of the event loop leave in one write, or in one run of microtasks. */
import type { Socket } from 'node:net';
import { FRAME_HEAD_BYTES, type Frame, writeFrameHead } from './frames.js';

/** Small frames are put together in pieces: a small one first, since most connections say little at a time. */
const FIRST_PIECE_BYTES = 1024;
const PIECE_BYTES = 16 * 1024;
/** A payload beyond it is not copied. */
const COPIED_BYTES_MAX = 4 * 1024;
/** More data wait until some have left: what must not wait for them, like the answer to a ping, comes behind them. */
const DATA_BYTES_MAX = 256 * 1024;
/** A caller that reads nothing, and still asks for answers that no window bounds. */
export const UNREAD_BYTES_MAX = 16 * 1024 * 1024;

const NOTHING = Buffer.alloc(0);

export class Outbox {
  readonly #socket: Socket;
  /** Called before each write: there may be more to add. */
  readonly #onLeaving: () => void;
  readonly #defer: (leave: () => void) => unknown;
  #piece: Buffer = NOTHING;
  /** What is written of it already, and what is in it. */
  #begin = 0;
  #end = 0;
  #pieces: Buffer[] = [];
  #bytes = 0;
  #isScheduled = false;

  /** `defer`: says when what was written leaves. */
  constructor(socket: Socket, onLeaving: () => void, defer: (leave: () => void) => unknown = setImmediate) {
    this.#socket = socket;
    this.#onLeaving = onLeaving;
    this.#defer = defer;
    socket.on('drain', () => this.#schedule());
  }

  get isEmpty(): boolean {
    return this.#bytes === 0;
  }

  get takesData(): boolean {
    return this.#held < DATA_BYTES_MAX;
  }

  get isFull(): boolean {
    return this.#held > UNREAD_BYTES_MAX;
  }

  get #held(): number {
    return this.#bytes + this.#socket.writableLength;
  }

  add(frame: Frame): void {
    const { payload } = frame;
    const isCopied = payload.length <= COPIED_BYTES_MAX;
    const bytes = FRAME_HEAD_BYTES + (isCopied ? payload.length : 0);
    if (this.#piece.length - this.#end < bytes) {
      this.#cut();
      const usual = this.#pieces.length === 0 ? FIRST_PIECE_BYTES : PIECE_BYTES;
      this.#renew(Buffer.allocUnsafe(Math.max(usual, bytes)));
    }
    this.#end = writeFrameHead(this.#piece, this.#end, frame, payload.length);
    this.#bytes += FRAME_HEAD_BYTES + payload.length;
    if (isCopied) {
      this.#piece.set(payload, this.#end);
      this.#end += payload.length;
    } else {
      this.#cut();
      this.#pieces.push(payload);
    }
    this.#schedule();
  }

  /** Writes soon, also if nothing was added. */
  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#defer(this.#leave);
  }

  readonly #leave = (): void => {
    this.#isScheduled = false;
    this.#onLeaving();
    this.flush();
  };

  flush(): void {
    this.#cut();
    this.#renew(NOTHING);
    const pieces = this.#pieces;
    this.#pieces = [];
    this.#bytes = 0;
    if (pieces.length === 0 || this.#socket.destroyed) return;
    if (pieces.length > 1) this.#socket.cork();
    for (const piece of pieces) this.#socket.write(piece);
    if (pieces.length > 1) this.#socket.uncork();
  }

  #renew(piece: Buffer): void {
    this.#piece = piece;
    this.#begin = 0;
    this.#end = 0;
  }

  #cut(): void {
    if (this.#end > this.#begin) this.#pieces.push(this.#piece.subarray(this.#begin, this.#end));
    this.#begin = this.#end;
  }
}
