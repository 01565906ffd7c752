/** Adapts the generated protobuf code to the hand-written reader and writer. */
import type { GrantReleaseRequest } from '@quorate/proto/quorate/v1/coordination.js';
import { messageOf } from '../core/quorate-error.js';
import type { ResponseReader } from './response-reader.js';
import { MalformedMessage } from './byte-reader.js';
import type { Revision } from '../core/ids.js';

/** The client depends on the protobuf runtime only through the generated code, which also creates the writer. */
type BinaryWriter = ReturnType<typeof GrantReleaseRequest.encode>;

/** Creating a writer costs more than encoding a small message. A writer that has thrown is not reused. */
let idleWriter: BinaryWriter | undefined;
/** A writer never shrinks its buffer, so a writer that produced a larger message is discarded. */
const KEPT_BYTES_MAX = 16 * 1024;

/** Encodes a small message with the generated code. It copies the bytes, which is cheaper than a view of so few. */
export function encoded<Message>(
  type: { encode(message: Message, writer?: BinaryWriter): BinaryWriter },
  message: Message,
): Buffer {
  const reused = idleWriter;
  idleWriter = undefined;
  const writer = type.encode(message, reused);
  const bytes = writer.finish();
  if (bytes.length <= KEPT_BYTES_MAX) idleWriter = writer;
  return Buffer.from(bytes);
}

/** Decodes a message with the generated code, and converts any decoding error to MalformedMessage. */
export function decoded<Message>(type: { decode(bytes: Uint8Array): Message }, bytes: Uint8Array): Message {
  try {
    return type.decode(bytes);
  } catch (error) {
    throw new MalformedMessage(messageOf(error));
  }
}

/** Decodes the rest of the reader's current message with the generated code, and records its header's revision. */
export function readResponse<Message extends { readonly header?: { readonly revision: bigint } | undefined }>(
  type: { decode(bytes: Uint8Array): Message },
  reader: ResponseReader,
): Message {
  const message = decoded(type, reader.buffer.subarray(reader.at, reader.end));
  reader.at = reader.end;
  reader.revision = Number(message.header?.revision ?? 0n) as Revision;
  return message;
}
