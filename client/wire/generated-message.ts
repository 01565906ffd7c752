/** Adapts the generated protobuf code to the hand-written reader and writer. */
import { messageOf } from '../core/quorate-error.ts';
import type { ResponseReader } from './response-reader.ts';
import { MalformedMessage } from './byte-reader.ts';
import type { Revision } from '../core/ids.ts';

/** Encodes a small message with the generated code. It copies the bytes, which is cheaper than a view of so few. */
export function encoded<Message>(
  type: { encode(message: Message): { finish(): Uint8Array } },
  message: Message,
): Buffer {
  return Buffer.from(type.encode(message).finish());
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
