/**
 * Decodes and encodes the stream messages (frames) of session.proto. A frame holds a batch of requests. Decoding also
 * returns the size of each request, because the request size limit applies to each one.
 */
import { BinaryReader, WireType } from '@bufbuild/protobuf/wire';
import { Open, Reply, Request, ServerFrame } from '../../../proto/gen/quorate/v1/session.ts';
import { messageOf, QuorateError } from '../../lib/quorate-error.ts';
import { bytesFieldSize, varintFieldSize, varintSize, WireWriter } from '../../lib/wire-writer.ts';
import type { ClockReading } from '../../member/session-member.ts';
import { encodeBytes, encodeMessage, MalformedMessage } from '../framing/codec.ts';
import { txnRequestShape } from '../kv/kv-request.ts';
import { type PlainResponse, plainReplySize, writePlainReply } from './plain-response.ts';
import { FLAT, type MessageShape, wireFault } from '../framing/wire-check.ts';

export interface SizedRequest {
  readonly request: Request;
  /** The encoded size of the request. */
  readonly bytes: number;
  /** Set if the member has no room for the request, which may then lack its content. */
  readonly refusal?: QuorateError;
}

/** Decodes one request of a frame. */
export type ReadRequest = (bytes: Uint8Array) => SizedRequest;

export type DecodedClientFrame =
  | { readonly kind: 'open'; readonly open: Open }
  | { readonly kind: 'requests'; readonly requests: readonly SizedRequest[]; readonly settled: bigint }
  /** A kind of frame that was added in a later release. */
  | { readonly kind: 'unknown' };

/** The fields that hold nested messages, by field number, so that `wireFault` can check their encoding too. */
const readShape: MessageShape = { 1: FLAT, 2: FLAT, 3: FLAT, 4: FLAT };
const flatRequests = Object.fromEntries([5, 6, 8, 9, 10, 11, 12, 13, 14, 15].map((field) => [field, FLAT]));
export const requestShape: MessageShape = { ...flatRequests, 4: readShape, 7: txnRequestShape };
export const clientFrameShape: MessageShape = { 1: FLAT, 2: { 1: requestShape } };

/** Decodes a client frame. Throws MalformedMessage, and the QuorateError of `readRequest`. */
export function readClientFrame(bytes: Buffer, readRequest?: ReadRequest): DecodedClientFrame {
  const frame = readFrame(bytes, readRequest);
  const fault = wireFault(bytes, clientFrameShape);
  if (fault !== undefined) throw new MalformedMessage(fault);
  return frame;
}

function readFrame(bytes: Buffer, readRequest: ReadRequest | undefined): DecodedClientFrame {
  try {
    const reader = new BinaryReader(bytes);
    let frame: DecodedClientFrame = { kind: 'unknown' };
    while (reader.pos < reader.len) {
      const [field, wireType] = reader.tag();
      if (wireType !== WireType.LengthDelimited) reader.skip(wireType);
      else if (field === 1) frame = { kind: 'open', open: Open.decode(reader, reader.uint32()) };
      else if (field === 2) frame = readRequests(reader, reader.uint32(), readRequest);
      else reader.skip(wireType);
    }
    return frame;
  } catch (error) {
    if (error instanceof QuorateError) throw error;
    throw new MalformedMessage(messageOf(error), { cause: error });
  }
}

function readRequests(reader: BinaryReader, length: number, readRequest: ReadRequest | undefined): DecodedClientFrame {
  const end = reader.pos + length;
  const requests: SizedRequest[] = [];
  let settled = 0n;
  while (reader.pos < end) {
    const [field, wireType] = reader.tag();
    const isRequest = field === 1 && wireType === WireType.LengthDelimited;
    if (isRequest && readRequest !== undefined) requests.push(readRequest(reader.bytes()));
    else if (isRequest) {
      const bytes = reader.uint32();
      requests.push({ request: Request.decode(reader, bytes), bytes });
    } else if (field === 2 && wireType === WireType.Varint) settled = BigInt(reader.uint64());
    else reader.skip(wireType);
  }
  return { kind: 'requests', requests, settled };
}

export function serverFrame(frame: ServerFrame['frame']): Buffer {
  return encodeMessage(ServerFrame, { frame });
}

/** A reply to encode: a `Reply` for the generated encoder, or a `plain` response for the faster hand-written one. */
export type FramedReply = Reply | { readonly number: number; readonly plain: PlainResponse };

/** Encodes replies as one frame. */
export function repliesFrame(replies: readonly FramedReply[], time: ClockReading): Buffer {
  // First encode the replies that have no fast-path encoder, because their sizes are needed to allocate the frame.
  const encoded = replies.map((reply) => ('plain' in reply ? undefined : encodeBytes(Reply, reply)));
  const sizes = replies.map((reply, place) =>
    'plain' in reply ? plainReplySize(reply.number, reply.plain) : (encoded[place]?.length ?? 0),
  );
  let size = timeSize(time);
  for (const each of sizes) size += 1 + varintSize(each) + each;
  writer.begin(1 + varintSize(size) + size);
  writer.varintField(tag.replies, size);
  for (let place = 0; place < replies.length; place += 1) {
    const reply = replies[place] as FramedReply;
    writer.varintField(tag.reply, sizes[place] ?? 0);
    if ('plain' in reply) writePlainReply(writer, reply.number, reply.plain);
    else writer.raw(encoded[place] ?? EMPTY);
  }
  writeTime(time);
  return writer.take();
}

/** Protobuf field numbers, in Reply, of the responses that can be too large to encode in one event loop iteration. */
export const responseField = { range: 3, deleteRange: 5, txn: 6, leaseTimeToLive: 11 } as const;
const tag = { replies: (2 << 3) | 2, reply: (1 << 3) | 2, number: 1 << 3, wallTime: 2 << 3, lead: 3 << 3 } as const;
const EMPTY = Buffer.alloc(0);

const writer = new WireWriter();

function timeSize({ timeMs, leadMs }: ClockReading): number {
  return varintFieldSize(timeMs) + varintFieldSize(leadMs);
}

function writeTime({ timeMs, leadMs }: ClockReading): void {
  if (timeMs > 0) writer.varintField(tag.wallTime, timeMs);
  if (leadMs > 0) writer.varintField(tag.lead, leadMs);
}

/** Wraps one large, already encoded response in a frame. `field` is its field number in Reply. */
export function largeReplyFrame(number: number, field: number, response: Buffer, time: ClockReading): Buffer {
  const reply = varintFieldSize(number) + bytesFieldSize(response.length);
  const replies = bytesFieldSize(reply) + timeSize(time);
  writer.begin(bytesFieldSize(replies));
  writer.varintField(tag.replies, replies);
  writer.varintField(tag.reply, reply);
  if (number > 0) writer.varintField(tag.number, number);
  writer.bytesField((field << 3) | WireType.LengthDelimited, response);
  writeTime(time);
  return writer.take();
}
