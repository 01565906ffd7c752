/** A streaming call whose responses are converted to JSON, each wrapped as `{"result": ...}`, as in etcd's gateway. */
import type { LocalStatus, LocalStream } from '../../rpc/call/in-process.js';
import type { Caller } from '../caller.js';
import { JsonText, PIECE } from './json-text.js';
import type { GatewayMethod } from './methods.js';

/**
 * A response of up to this many protobuf bytes is written at once, because some clients parse each HTTP chunk as one
 * message. A larger response is converted piece by piece, as fast as the client reads.
 */
export const WHOLE_BYTES_MAX = 16 * 1024 * 1024;

export interface StreamListener {
  /** Appended to each response. */
  readonly suffix: string;
  /**
   * Receives a response or a piece of it, as a Buffer, so that unsent text is outside the heap. Returning false pauses
   * the responses until `LocalStream.resume`.
   */
  write(json: Buffer, isLast: boolean): boolean;
  /** Called once, after the last response. */
  end(status: LocalStatus): void;
}

export function openJsonStream(method: GatewayMethod, caller: Caller, listener: StreamListener): LocalStream {
  /** The responses that are not completely written. The call is paused meanwhile, so they belong to one write. */
  const unwritten: Iterator<Piece, undefined>[] = [];
  let isFull = false;
  let ending: LocalStatus | undefined;
  const flush = (): void => {
    while (!isFull && unwritten.length > 0) {
      const piece = unwritten[0]?.next().value;
      if (piece?.isLast !== false) unwritten.shift();
      if (piece !== undefined) isFull = !listener.write(piece.json, piece.isLast);
    }
    if (isFull) stream.pause();
    if (ending === undefined || unwritten.length > 0) return;
    listener.end(ending);
    ending = undefined;
  };
  const onMessage = (bytes: Uint8Array): void => {
    unwritten.push(piecesOf(new JsonText(method.response, bytes), bytes.length <= WHOLE_BYTES_MAX, listener.suffix));
    flush();
  };
  const onEnd = (status: LocalStatus): void => {
    ending = status;
    flush();
  };
  const stream = caller.inProcess.stream(method.path, caller.metadata, { onMessage, onEnd }, caller.from);
  return {
    ...stream,
    resume() {
      isFull = false;
      stream.resume();
      flush();
    },
    cancel() {
      unwritten.length = 0;
      stream.cancel();
    },
  };
}

interface Piece {
  readonly json: Buffer;
  readonly isLast: boolean;
}

function* piecesOf(text: JsonText, isWhole: boolean, suffix: string): Generator<Piece, undefined> {
  const kept: Buffer[] = [];
  let piece = `{"result":${text.next(PIECE) ?? ''}`;
  for (let next = text.next(PIECE); next !== undefined; next = text.next(PIECE)) {
    if (isWhole) kept.push(Buffer.from(piece));
    else yield { json: Buffer.from(piece), isLast: false };
    piece = next;
  }
  const last = Buffer.from(`${piece}}${suffix}`);
  yield { json: kept.length === 0 ? last : Buffer.concat([...kept.splice(0), last]), isLast: true };
}
