/** A protobuf writer that can be used again after `finish()`. */
export interface Finishable {
  finish(): Uint8Array;
}

/** A writer never shrinks its buffer, so a writer that produced a larger message is discarded. */
const KEPT_BYTES_MAX = 4 * 1024 * 1024;

/** Reuses one protobuf writer, because creating a writer costs more than encoding most messages. */
export class ReusedWriter<W extends Finishable> {
  readonly #create: () => W;
  #idle: W | undefined;

  constructor(create: () => W) {
    this.#create = create;
  }

  /** Encodes one message into a Buffer that the caller owns. If `write` throws, the writer is discarded. */
  encode(write: (writer: W) => unknown): Buffer {
    const bytes = this.encodeBytes(write);
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  /**
   * Like `encode`, for a caller that copies the result. V8 keeps an array of up to 64 bytes on its heap, and a Buffer
   * view would move the array to native memory, which costs more than the encoding.
   */
  encodeBytes(write: (writer: W) => unknown): Uint8Array {
    const writer = this.#idle ?? this.#create();
    this.#idle = undefined;
    write(writer);
    const bytes = writer.finish();
    if (bytes.length <= KEPT_BYTES_MAX) this.#idle = writer;
    return bytes;
  }
}
