/**
 * Decodes the frames that a member sends on a session stream (proto/quorate/v1/session.proto). Reply frames are decoded
 * by hand for speed, and the other frames by the generated code.
 */
import {
  Failure,
  type Leadership as GeneratedLeadership,
  Outcome as WireOutcome,
  ServerFrame as GeneratedFrame,
} from '../../proto/gen/quorate/v1/session.ts';
import type { Outcome } from '../core/outcome.ts';
import type { Refusal } from '../core/session-ledger.ts';
import { ResponseReader } from './response-reader.ts';
import { ByteReader, MalformedMessage } from './byte-reader.ts';
import { decoded, encoded } from './generated-message.ts';
import type { Revision } from '../core/ids.ts';

export interface Leadership {
  readonly leaderId: bigint;
  readonly term: number;
  readonly clientUrls: readonly string[];
  /** The advertised client URLs of all members. */
  readonly memberUrls: readonly string[];
}

export interface Welcome {
  readonly sessionId: bigint;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly leadership: Leadership;
  readonly sessionTtlMs: number;
  /** The sequence number of the session's last applied write, from a linearizable read. */
  readonly appliedSequence: number;
  readonly windowReplies: number;
  readonly requestsInFlight: number;
  /** The member's request size limit in bytes, or Infinity if the member does not report it. */
  readonly requestBytesMax: number;
}

export type ServerFrame =
  | { readonly kind: 'welcome'; readonly welcome: Welcome }
  | { readonly kind: 'replies'; readonly bytes: Uint8Array }
  | { readonly kind: 'leadership'; readonly leadership: Leadership }
  | { readonly kind: 'goodbye'; readonly refusal: Refusal }
  /** A frame type from a newer server release, which the client ignores. */
  | { readonly kind: 'other' };

const REPLIES = 18;

/** Decodes a frame, but only identifies a `replies` frame: pass its `bytes` to `eachReply`. Throws MalformedMessage. */
export function serverFrame(bytes: Uint8Array): ServerFrame {
  if (hasOnlyReplies(bytes)) return { kind: 'replies', bytes };
  const { frame } = decoded(GeneratedFrame, bytes);
  switch (frame?.$case) {
    case 'welcome': {
      const { value } = frame;
      return {
        kind: 'welcome',
        welcome: {
          sessionId: value.sessionId,
          clusterId: value.clusterId,
          memberId: value.memberId,
          leadership: leadershipOf(value.leadership),
          sessionTtlMs: Number(value.sessionTtlMs),
          appliedSequence: Number(value.appliedSequence),
          windowReplies: value.windowReplies,
          requestsInFlight: value.requestsInFlight,
          requestBytesMax: value.requestBytesMax || Infinity,
        },
      };
    }
    case 'leadership':
      return { kind: 'leadership', leadership: leadershipOf(frame.value) };
    case 'goodbye':
      return { kind: 'goodbye', refusal: failureOf(frame.value.failure) };
    case 'replies':
      return { kind: 'replies', bytes: encoded(GeneratedFrame, { frame }) };
    case undefined:
      return { kind: 'other' };
  }
}

/** Whether the frame has the usual encoding, with `replies` as its only field. */
function hasOnlyReplies(bytes: Uint8Array): boolean {
  if (bytes[0] !== REPLIES) return false;
  const reader = new ByteReader(bytes);
  reader.skip(reader.tag());
  return reader.isAtEnd;
}

function leadershipOf(value: GeneratedLeadership | undefined): Leadership {
  return {
    leaderId: value?.leaderId ?? 0n,
    term: Number(value?.term ?? 0n),
    clientUrls: value?.clientUrls ?? [],
    memberUrls: value?.memberUrls ?? [],
  };
}

/** The field number of `Reply.failure`. A successful reply uses the field of its request type. */
export const FAILURE_FIELD = 2;
/** The field number of `Reply.void`, the reply to a no-op that replaced a canceled write or kept the session alive. */
export const VOID_FIELD = 12;
/** The field number of `Reply.grant_notice`, which belongs to no request. */
export const NOTICE_FIELD = 17;

/**
 * Calls `handle` for each reply in a frame, with a reader that is limited to that reply. `handle` need not read it to
 * the end. Returns the frame's time fields (see `Replies` in session.proto), with 0 for an absent one.
 */
export function eachReply(
  bytes: Uint8Array,
  namespaceLength: number,
  handle: (number: number, field: number, reader: ResponseReader) => void,
): { readonly timeMs: number; readonly leadMs: number } {
  const reader = new ResponseReader(bytes, namespaceLength);
  const time = { timeMs: 0, leadMs: 0 };
  reader.tag();
  reader.enter();
  const end = reader.end;
  while (!reader.isAtEnd) {
    const tag = reader.tag();
    if (tag === 10) eachReplyOf(reader, handle);
    else if (tag === 16) time.timeMs = reader.number();
    else if (tag === 24) time.leadMs = reader.number();
    else reader.skip(tag);
    reader.end = end;
  }
  return time;
}

function eachReplyOf(
  reader: ResponseReader,
  handle: (number: number, field: number, reader: ResponseReader) => void,
): void {
  reader.enter();
  const { end } = reader;
  let number = 0;
  let field = 0;
  let at = end;
  let contentEnd = end;
  while (!reader.isAtEnd) {
    const tag = reader.tag();
    if (tag === 8) {
      number = reader.number();
    } else if ((tag & 7) === 2) {
      field = tag >>> 3;
      const outer = reader.enter();
      at = reader.at;
      contentEnd = reader.end;
      reader.leave(outer);
    } else {
      reader.skip(tag);
    }
  }
  reader.at = at;
  reader.end = contentEnd;
  reader.revision = 0 as Revision;
  handle(number, field, reader);
  reader.at = end;
}

export function readFailure(reader: ResponseReader): Refusal {
  return failureOf(decoded(Failure, reader.buffer.subarray(reader.at, reader.end)));
}

function failureOf(failure: Failure | undefined): Refusal {
  if (failure === undefined) throw new MalformedMessage('the Failure message is missing');
  const { code, message, detail, outcome, retryable, revision } = failure;
  return { code, message, detail, outcome: outcomes[outcome] ?? 'unknown', retryable, revision: Number(revision) };
}

const outcomes: Readonly<Partial<Record<number, Outcome>>> = {
  [WireOutcome.NOT_APPLIED]: 'notApplied',
  [WireOutcome.APPLIED]: 'applied',
};
