/**
 * Packs several gRPC messages into one write. A stream that sends one event to a thousand watchers would
 * otherwise spend most of its time on per-write overhead. Messages consist of parts, mostly shared between messages,
 * which are copied only once, into the final frames.
 *
 * On grpc-js, this relies on how the library frames a serializer's result: it allocates `byteLength` + 5 bytes, writes one
 * message header, and calls `copy(buffer, 5)`. A bundle implements `byteLength` and `copy`, and overwrites the whole
 * buffer with its own frames. message-bundle.test.ts checks this against the installed grpc-js.
 */
import { FRAME_HEADER_BYTES, writeFrameHeader } from './message-frame.ts';

/** The parts of one encoded message, in order. */
export type Message = readonly Uint8Array[];

/** A batch of messages is full at this many bytes. Its last message may take it over the limit. */
const bytesMax = 64 * 1024;
const messagesMax = 256;

export class MessageBundle {
  readonly #frames: { readonly message: Message; readonly length: number }[] = [];
  #bytes = 0;

  get isEmpty(): boolean {
    return this.#frames.length === 0;
  }
  get isFull(): boolean {
    return this.#bytes >= bytesMax || this.#frames.length >= messagesMax;
  }
  get size(): number {
    return this.#frames.length;
  }
  /** The total size, including the frame headers. */
  get bytes(): number {
    return this.#bytes;
  }

  add(message: Message): void {
    let length = 0;
    for (const part of message) length += part.length;
    this.#frames.push({ message, length });
    this.#bytes += FRAME_HEADER_BYTES + length;
  }

  /** Returns each message as one Buffer without a frame header. */
  messages(): readonly Buffer[] {
    return this.#frames.map(({ message }) => Buffer.concat(message));
  }

  get byteLength(): number {
    return this.#bytes - FRAME_HEADER_BYTES;
  }

  copy(target: Buffer): void {
    let at = 0;
    for (const { message, length } of this.#frames) {
      at = writeFrameHeader(target, at, length);
      for (const part of message) {
        target.set(part, at);
        at += part.length;
      }
    }
  }
}

/** The grpc-js serializer for a method that sends several messages in one write. `bundle` must not be empty. */
export function serializeBundle(bundle: MessageBundle): Buffer {
  // A MessageBundle is not a Buffer, but has `byteLength` and `copy`, which is all that grpc-js uses.
  return bundle as Pick<Buffer, 'byteLength'> as Buffer;
}
