/** Adapts the generated protobuf code to the hand-written reader and writer. */
import { messageOf } from '../core/quorate-error.js';
import type { ResponseReader } from './response-reader.js';
import { MalformedMessage } from './byte-reader.js';

/** Returns a Buffer view of the bytes, without copying them. */
export function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Consumes and returns the remaining bytes of the reader's current message. */
export function restOf(reader: ResponseReader): Uint8Array {
  const rest = reader.buffer.subarray(reader.at, reader.end);
  reader.at = reader.end;
  return rest;
}

/** Decodes a message with the generated code, and converts any decoding error to MalformedMessage. */
export function decoded<Message>(type: { decode(bytes: Uint8Array): Message }, bytes: Uint8Array): Message {
  try {
    return type.decode(bytes);
  } catch (error) {
    throw new MalformedMessage(messageOf(error));
  }
}
