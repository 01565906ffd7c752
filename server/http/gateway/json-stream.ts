/** A streaming call whose responses are converted to JSON, each wrapped as `{"result": ...}`, as in etcd's gateway. */
import type { LocalStatus, LocalStream } from '../../rpc/call/in-process.ts';
import type { Caller } from '../caller.ts';
import { JsonText, PIECE } from './json-text.ts';
import type { GatewayMethod } from './methods.ts';

/** A response of more protobuf bytes is converted piece by piece, as fast as the client reads. */
const WHOLE_BYTES_MAX = 256 * 1024;

/** A response or a piece of it. */
export interface Piece {
  /** A Buffer, so that unsent text is outside the heap. */
  readonly json: Buffer;
  readonly isFirst: boolean;
  readonly isLast: boolean;
  /** Returns the size of the whole response. A large response is converted once more for that. */
  readonly totalBytes: () => number;
}

export interface JsonStream extends LocalStream {
  /** Returns true if only a part of a response was written, so that no other message can follow. */
  isMidResponse(): boolean;
}

export interface StreamListener {
  /** Appended to each response. */
  readonly suffix: string;
  /** Returning false pauses the responses until `LocalStream.resume`. */
  write(piece: Piece): boolean;
  /** Called once, after the last response. */
  end(status: LocalStatus): void;
}

export function openJsonStream(method: GatewayMethod, caller: Caller, listener: StreamListener): JsonStream {
  /** The responses that are not completely written. The call is paused meanwhile, so they belong to one write. */
  const unwritten: Iterator<Piece, undefined>[] = [];
  let isFull = false;
  let isMidResponse = false;
  let ending: LocalStatus | undefined;
  const flush = (): void => {
    while (!isFull && unwritten.length > 0) {
      const piece = unwritten[0]?.next().value;
      isMidResponse = piece?.isLast === false;
      if (!isMidResponse) unwritten.shift();
      if (piece !== undefined) isFull = !listener.write(piece);
    }
    if (isFull) stream.pause();
    if (ending === undefined || unwritten.length > 0) return;
    listener.end(ending);
    ending = undefined;
  };
  const onMessage = (bytes: Uint8Array): void => {
    unwritten.push(jsonPieces(method, bytes, listener.suffix));
    flush();
  };
  const onEnd = (status: LocalStatus): void => {
    ending = status;
    flush();
  };
  const stream = caller.inProcess.stream(method.path, caller.metadata, { onMessage, onEnd }, caller.from);
  return {
    ...stream,
    isMidResponse: () => isMidResponse,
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

function* jsonPieces(method: GatewayMethod, bytes: Uint8Array, suffix: string): Generator<Piece, undefined> {
  const head = '{"result":';
  const tail = `}${suffix}`;
  const text = new JsonText(method.response, bytes);
  const totalBytes = (): number => head.length + countJsonBytes(new JsonText(method.response, bytes)) + tail.length;
  // The strings stay inside this function, because a paused generator would keep them on the heap.
  const nextPiece = (isFirst: boolean): Piece => {
    const body = text.next(bytes.length <= WHOLE_BYTES_MAX ? Infinity : PIECE) ?? '';
    const isLast = text.isDone;
    const json = Buffer.from(`${isFirst ? head : ''}${body}${isLast ? tail : ''}`);
    return { json, isFirst, isLast, totalBytes: isFirst && isLast ? () => json.length : totalBytes };
  };
  for (let isFirst = true; !text.isDone; isFirst = false) yield nextPiece(isFirst);
}

function countJsonBytes(text: JsonText): number {
  let bytes = 0;
  for (let piece = text.next(PIECE); piece !== undefined; piece = text.next(PIECE)) bytes += Buffer.byteLength(piece);
  return bytes;
}
