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
    const writer = this.#idle ?? this.#create();
    this.#idle = undefined;
    write(writer);
    const bytes = writer.finish();
    if (bytes.length <= KEPT_BYTES_MAX) this.#idle = writer;
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }
}
