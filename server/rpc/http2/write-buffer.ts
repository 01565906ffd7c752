/** Coalesces outgoing frames into one socket write per event loop iteration, or per microtask if so configured. */
import type { Socket } from 'node:net';
import { FRAME_HEAD_BYTES, type Frame, writeFrameHead } from './frames.ts';

/** Small frames are copied into shared buffers. The first buffer is small, because most flushes carry little data. */
const FIRST_PIECE_BYTES = 1024;
const PIECE_BYTES = 16 * 1024;
/** A frame payload above this size is written directly instead of being copied into a shared buffer. */
const COPIED_BYTES_MAX = 4 * 1024;
/** No DATA frames are added above this backlog, so that urgent frames such as PING acks are not delayed. */
const DATA_BYTES_MAX = 256 * 1024;
/** A client that leaves more bytes unread is disconnected. Flow control does not limit frames such as PING acks. */
export const UNREAD_BYTES_MAX = 16 * 1024 * 1024;

const NOTHING = Buffer.alloc(0);

export class WriteBuffer {
  readonly #socket: Socket;
  /** Called before each scheduled flush, so that streams can add more frames. */
  readonly #beforeFlush: () => void;
  readonly #defer: (flush: () => void) => unknown;
  #piece: Buffer = NOTHING;
  /** `#begin` to `#end` is the part of the current buffer that is filled but not yet queued in `#pieces`. */
  #begin = 0;
  #end = 0;
  #pieces: Buffer[] = [];
  #bytes = 0;
  #isScheduled = false;

  /** `defer` schedules the flush. The default flushes once per event loop iteration. */
  constructor(socket: Socket, beforeFlush: () => void, defer: (flush: () => void) => unknown = setImmediate) {
    this.#socket = socket;
    this.#beforeFlush = beforeFlush;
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

  /** Schedules a flush, even if the buffer is empty. */
  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#defer(this.#scheduledFlush);
  }

  readonly #scheduledFlush = (): void => {
    this.#isScheduled = false;
    this.#beforeFlush();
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
