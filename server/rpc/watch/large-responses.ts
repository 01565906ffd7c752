/**
 * Limits the memory of large watch responses. A watcher without `fragment` must receive a revision in one message, so
 * its stream joins the encoded parts outside the heap, and keeps the message until the client has read it.
 */
export interface LargeResponse {
  /** The encoded events so far. */
  readonly parts: Buffer[];
  bytes: number;
  /** The limit of this response, and of the oldest incomplete response together with all unsent ones. */
  readonly bytesMax: number;
  /** Called when memory was freed. It must not call back synchronously. */
  readonly wake: () => void;
}

/** All responses but the oldest wait while this share of the limit is in use, so that the oldest can be completed. */
const CONCURRENT_SHARE = 0.25;

export class LargeResponses {
  /** The incomplete responses, oldest first. */
  readonly #open = new Set<LargeResponse>();
  #openBytes = 0;
  #unsentBytes = 0;

  get bytes(): number {
    return this.#openBytes + this.#unsentBytes;
  }

  open(bytesMax: number, wake: () => void): LargeResponse {
    const response = { parts: [], bytes: 0, bytesMax, wake };
    this.#open.add(response);
    return response;
  }

  mayGrow(response: LargeResponse): boolean {
    const [oldest] = this.#open;
    if (response === oldest) return this.#unsentBytes + response.bytes <= response.bytesMax;
    return this.bytes <= response.bytesMax * CONCURRENT_SHARE;
  }

  add(response: LargeResponse, part: Buffer): void {
    response.parts.push(part);
    response.bytes += part.length;
    this.#openBytes += part.length;
  }

  /** Ends a response. `unsentBytes` stay counted until `sent`. */
  close(response: LargeResponse, unsentBytes: number): void {
    this.#open.delete(response);
    this.#openBytes -= response.bytes;
    this.#unsentBytes += unsentBytes;
    this.#wake();
  }

  sent(bytes: number): void {
    this.#unsentBytes -= bytes;
    this.#wake();
  }

  #wake(): void {
    for (const response of this.#open) if (this.mayGrow(response)) response.wake();
  }
}
