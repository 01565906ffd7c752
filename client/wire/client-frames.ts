/**
 * Encodes the frames that a client sends on a session stream (proto/quorate/v1/session.proto). Request frames are
 * encoded by hand for speed, and the other frames by the generated code.
 */
import { ClientFrame } from '../../proto/gen/quorate/v1/session.ts';
import { varintLength } from './byte-writer.ts';
import type { Request, RequestKind, RequestVariant } from './request.ts';
import { bufferFrom } from './bytes.ts';

const PROTOCOL_VERSION = 1;
/** The field number of `Request.traceparent`. */
const TRACEPARENT_FIELD = 20;

/** The field number of each request kind in the `Request.request` oneof. */
export const requestFields: Readonly<
  Record<RequestKind | RequestVariant | 'void' | 'cancel' | 'keepSession' | 'keepLease', number>
> = {
  range: 4,
  put: 5,
  deleteRange: 6,
  txn: 7,
  compact: 8,
  leaseGrant: 9,
  leaseRevoke: 10,
  keepLease: 11,
  leaseTimeToLive: 12,
  void: 13,
  cancel: 14,
  keepSession: 15,
  grantAcquire: 16,
  grantRelease: 17,
  grantProclaim: 18,
  grantAwait: 19,
  grantExtend: 21,
  grantReleaseOwned: 22,
};

/** A session request that is ready to be encoded into a frame. */
export interface FramedRequest {
  readonly number: number;
  /** The write's sequence number in the session, or 0 if the request is not a write. */
  readonly sequence: number;
  /** The timeout that the member applies, or 0 for the member's own limit. */
  readonly timeoutMs: number;
  readonly field: number;
  readonly body: Buffer;
  /** The encoded `Read.consistency` field of a range request. Undefined for other requests. */
  readonly freshness?: Buffer | undefined;
  /** The W3C `traceparent` of the request's span (55 characters), or undefined if it is not traced. */
  readonly traceparent?: string | undefined;
}

export function openFrame(sessionId: bigint, clientName: string): Buffer {
  const value = { protocolVersion: PROTOCOL_VERSION, sessionId, clientName };
  return bufferFrom(ClientFrame.encode({ frame: { $case: 'open', value } }).finish());
}

/** Returns the frame that closes a session: a no-op that marks all sequence numbers as used, so no write can follow. */
export function closeSessionFrame(number: number): Buffer {
  const write = { number, sequence: 1, timeoutMs: 0, field: requestFields.void, body: Buffer.alloc(0) };
  return requestsFrame([write], Number.MAX_SAFE_INTEGER);
}

/** Returns a Cancel request for the earlier request with the number `givenUp`. */
export function cancelRequest(number: number, givenUp: number): FramedRequest {
  return { number, sequence: 0, timeoutMs: 0, field: requestFields.cancel, body: varintField(1, givenUp) };
}

/** Returns an upper bound on the request's encoded size in a frame. */
export function framedLengthMax({ body, freshness, traceparent }: FramedRequest): number {
  return body.length + (freshness?.length ?? 0) + traceparentLength(traceparent) + 48;
}

/** Encodes the requests, in order, as one ClientFrame. */
export function requestsFrame(requests: readonly FramedRequest[], settled: number): Buffer {
  let length = settled === 0 ? 0 : 1 + varintLength(settled);
  const lengths: number[] = [];
  for (let place = 0; place < requests.length; place += 1) {
    const inner = lengthOf(requests[place] as FramedRequest);
    lengths.push(inner);
    length += 1 + varintLength(inner) + inner;
  }
  const frame = Buffer.allocUnsafeSlow(1 + varintLength(length) + length);
  frame[0] = 18;
  let at = putVarint(frame, 1, length);
  for (let place = 0; place < requests.length; place += 1) {
    frame[at] = 10;
    at = putVarint(frame, at + 1, lengths[place] as number);
    at = putRequest(frame, at, requests[place] as FramedRequest);
  }
  if (settled > 0) {
    frame[at] = 16;
    putVarint(frame, at + 1, settled);
  }
  return frame;
}

function lengthOf({ number, sequence, timeoutMs, field, body, freshness, traceparent }: FramedRequest): number {
  let length = 1 + varintLength(number) + traceparentLength(traceparent);
  if (sequence > 0) length += 1 + varintLength(sequence);
  if (timeoutMs > 0) length += 1 + varintLength(timeoutMs);
  const content = freshness === undefined ? body.length : readLength(body, freshness);
  return length + (field > ONE_BYTE_FIELD_MAX ? 2 : 1) + varintLength(content) + content;
}

/** Returns the encoded size of the `traceparent` field: a 2-byte tag, a 1-byte length and the text. */
function traceparentLength(traceparent: string | undefined): number {
  return traceparent === undefined ? 0 : 3 + traceparent.length;
}

/** The highest field number whose protobuf tag fits in one byte. */
const ONE_BYTE_FIELD_MAX = 15;

function readLength(body: Buffer, freshness: Buffer): number {
  return 1 + varintLength(body.length) + body.length + freshness.length;
}

function putRequest(frame: Buffer, start: number, request: FramedRequest): number {
  const { number, sequence, timeoutMs, field, body, freshness, traceparent } = request;
  frame[start] = 8;
  let at = putVarint(frame, start + 1, number);
  if (sequence > 0) {
    frame[at] = 16;
    at = putVarint(frame, at + 1, sequence);
  }
  if (timeoutMs > 0) {
    frame[at] = 24;
    at = putVarint(frame, at + 1, timeoutMs);
  }
  at = putVarint(frame, at, field * 8 + 2);
  if (freshness !== undefined) {
    at = putVarint(frame, at, readLength(body, freshness));
    frame[at] = 10;
    at += 1;
  }
  at = putVarint(frame, at, body.length);
  frame.set(body, at);
  at += body.length;
  if (freshness !== undefined) {
    frame.set(freshness, at);
    at += freshness.length;
  }
  if (traceparent === undefined) return at;
  at = putVarint(frame, at, TRACEPARENT_FIELD * 8 + 2);
  frame[at] = traceparent.length;
  return at + 1 + frame.write(traceparent, at + 1, 'latin1');
}

function putVarint(frame: Buffer, start: number, value: number): number {
  let at = start;
  let rest = value;
  while (rest > 127) {
    frame[at] = (rest % 128) | 128;
    at += 1;
    rest = Math.floor(rest / 128);
  }
  frame[at] = rest;
  return at + 1;
}

export const linearizableFreshness: Buffer = Buffer.alloc(0);
export const serializableFreshness: Buffer = Buffer.from([4 * 8 + 2, 0]);

const SESSION_TAG = 3 * 8 + 2;

/** Returns whether an encoded consistency level is `session`, which carries a revision that the client has seen. */
export function isSessionFreshness(freshness: Buffer | undefined): boolean {
  return freshness?.[0] === SESSION_TAG;
}

/** Encodes the `session` consistency level: the member must reach revision `seen` before it serves the read. */
export function sessionFreshness(seen: number): Buffer {
  const length = seen === 0 ? 0 : 1 + varintLength(seen);
  const bytes = Buffer.allocUnsafe(2 + length);
  bytes[0] = SESSION_TAG;
  bytes[1] = length;
  if (seen > 0) {
    bytes[2] = 8;
    putVarint(bytes, 3, seen);
  }
  return bytes;
}

export function stalenessFreshness(maxStalenessMs: number): Buffer {
  return varintField(5, maxStalenessMs);
}

/** Encodes an integer field whose number is at most ONE_BYTE_FIELD_MAX, even if the value is 0. */
function varintField(field: number, value: number): Buffer {
  const bytes = Buffer.allocUnsafe(1 + varintLength(value));
  bytes[0] = field * 8;
  putVarint(bytes, 1, value);
  return bytes;
}

/**
 * Encodes the consistency level of a range request, or returns undefined for other requests. `seen` is the highest
 * revision that the client has seen. If it is undefined, session reads become linearizable.
 */
export function freshnessOf({ kind, consistency }: Request<unknown>, seen: number | undefined): Buffer | undefined {
  if (kind !== 'range') return undefined;
  if (consistency === undefined || consistency === 'linearizable') return linearizableFreshness;
  if (consistency === 'session') return seen === undefined ? linearizableFreshness : sessionFreshness(seen);
  if (consistency === 'serializable') return serializableFreshness;
  if ('maxStalenessMs' in consistency) return stalenessFreshness(consistency.maxStalenessMs);
  // If the client has seen this revision, it exists, and any member can serve the read once it has caught up to it. An
  // unseen revision may not exist yet, so it needs a linearizable read.
  const isSeen = seen !== undefined && consistency.revision <= seen;
  return isSeen ? sessionFreshness(consistency.revision) : linearizableFreshness;
}
