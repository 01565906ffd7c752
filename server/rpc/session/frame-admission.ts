/** Reserves heap for the requests of a client frame before it decodes them. */
import { BinaryReader, WireType } from '@bufbuild/protobuf/wire';
import { Request } from '../../../proto/gen/quorate/v1/session.ts';
import { decodedBytes } from '../../lib/decoded-bytes.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import { RequestMemory } from '../../lib/request-memory.ts';
import type { HeapAccount } from '../../lib/heap-account.ts';
import {
  clientFrameShape,
  type DecodedClientFrame,
  readClientFrame,
  requestShape,
  type SizedRequest,
} from './session-frames.ts';

/** The heap of a session request in progress, without its decoded content. */
const REQUEST_BYTES = 1_536;
/** The heap of a wait for a lock, with its abort signal and its listeners. */
const WAIT_BYTES = 4_096;
/** The heap of a refused request until its failure is written. */
const REFUSAL_BYTES = 1_024;
/** A refused request up to this size is decoded completely, so that a cancel takes effect. */
const SHORT_BYTES_MAX = 32;
const fields = { number: 1, sequence: 2 } as const;

export class FrameAdmission {
  readonly #heap: HeapAccount;
  readonly #memory: RequestMemory;
  /** Refusals have high priority: without room for them, the stream ends. */
  #refusals: RequestMemory | undefined;
  #refusal: QuorateError | undefined;

  constructor(heap: HeapAccount) {
    this.#heap = heap;
    this.#memory = new RequestMemory(heap);
  }

  /**
   * Decodes a frame. The first request that does not fit and all later ones get a `refusal`. Throws MalformedMessage,
   * or TOO_MANY_REQUESTS if not even the refusals fit.
   */
  read(bytes: Buffer): DecodedClientFrame {
    if (this.#memory.tryAdmit(decodedBytes(bytes, clientFrameShape))) {
      const frame = readClientFrame(bytes);
      if (frame.kind !== 'requests' || this.#memory.tryAdmit(frame.requests.length * REQUEST_BYTES)) return frame;
      this.#memory.release();
    }
    return readClientFrame(bytes, (request) => this.#readRequest(request));
  }

  /** Releases all but the heap of `count` waits for locks, which can outlast the rest of their frame by days. */
  keepWaits(count: number): void {
    this.#memory.release(Math.max(0, this.#memory.bytes - count * WAIT_BYTES));
    this.#refusals?.close();
  }

  /** Releases the heap of the frame. */
  close(): void {
    this.#memory.close();
    this.#refusals?.close();
  }

  #readRequest(bytes: Uint8Array): SizedRequest {
    try {
      if (this.#refusal === undefined) this.#memory.admit(REQUEST_BYTES + decodedBytes(bytes, requestShape));
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      this.#refusal = error;
    }
    if (this.#refusal === undefined) return { request: Request.decode(bytes), bytes: bytes.length };
    (this.#refusals ??= new RequestMemory(this.#heap, 'high')).admit(REFUSAL_BYTES);
    const request = bytes.length <= SHORT_BYTES_MAX ? Request.decode(bytes) : decodeRequestNumbers(bytes);
    return { request, bytes: bytes.length, refusal: this.#refusal };
  }
}

/** Decodes only the fields of a request that its failure needs. */
export function decodeRequestNumbers(bytes: Uint8Array): Request {
  const request = Request.create();
  for (const reader = new BinaryReader(bytes); reader.pos < reader.len;) {
    const [field, wireType] = reader.tag();
    if (wireType !== WireType.Varint) reader.skip(wireType, field);
    else if (field === fields.number) request.number = BigInt(reader.uint64());
    else if (field === fields.sequence) request.sequence = BigInt(reader.uint64());
    else reader.skip(wireType, field);
  }
  return request;
}
