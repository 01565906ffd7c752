/** A hand-written fast codec for the peer frame that carries one Raft append request. */
import { WireReader } from '../../lib/wire-reader.ts';
import { varintSize, WireWriter } from '../../lib/wire-writer.ts';
import { type AppendRequest, appendSize, readAppend, writeAppend } from '../../node/codec/append-codec.ts';

const FRAME_MESSAGES_TAG = 0x12;
const MESSAGES_MESSAGE_TAG = 0x0a;

const writer = new WireWriter();

/** Returns the frame as consecutive pieces, so that a large entry is not copied for each follower. */
export function encodeAppendFrame(message: AppendRequest): readonly Buffer[] {
  const size = appendSize(message);
  const messagesSize = 1 + varintSize(size) + size;
  const entries = message.entries.map(({ data }) => data);
  writer.beginPieces(1 + varintSize(messagesSize) + messagesSize, entries);
  writer.varintField(FRAME_MESSAGES_TAG, messagesSize);
  writer.varintField(MESSAGES_MESSAGE_TAG, size);
  writeAppend(writer, message);
  return writer.takePieces();
}

/** Decodes a frame that holds exactly one append request, or returns undefined. Entries are views of `bytes`. */
export function readAppendFrame(bytes: Buffer): AppendRequest | undefined {
  const reader = new WireReader(bytes);
  reader.expect(FRAME_MESSAGES_TAG);
  if (reader.end() !== bytes.length) return undefined;
  reader.expect(MESSAGES_MESSAGE_TAG);
  return reader.end() === bytes.length ? readAppend(reader, bytes.length) : undefined;
}
