/**
 * Protobuf at the doors. Encoding reuses one writer, which makes a small message three times cheaper than a fresh one;
 * decoding refuses whatever is not exactly one message.
 */
import { BinaryReader, BinaryWriter } from '@bufbuild/protobuf/wire';
import { ReusedWriter } from '../../lib/reused-writer.js';
import { FLAT, type MessageShape, wireFault } from './wire-check.js';

/** What a generated message type offers. */
export interface MessageType<T> {
  encode(message: T, writer?: BinaryWriter): BinaryWriter;
  decode(input: BinaryReader, length?: number): T;
}

/** Bytes that are no message of the expected type. The text is etcd's. */
export class MalformedMessage extends Error {
  override readonly name = 'MalformedMessage';

  constructor(reason: string, options?: ErrorOptions) {
    super(`grpc: error unmarshalling request: ${reason}`, options);
  }
}

/** For grpc-js, where encoding and decoding are ours. */
export function passBytes(bytes: Buffer): Buffer {
  return bytes;
}

const writer = new ReusedWriter(() => new BinaryWriter());

/** The result belongs to the caller. */
export function encodeMessage<T>(type: MessageType<T>, message: T): Buffer {
  return encodeWith((to) => type.encode(message, to));
}

/** For what is no single message. When `write` throws, nothing of it comes out, now or later. */
export function encodeWith(write: (to: BinaryWriter) => unknown): Buffer {
  return writer.encode(write);
}

/** Throws MalformedMessage. `shape`: which fields are messages, so that they are checked too. */
export function decodeMessage<T>(type: MessageType<T>, bytes: Uint8Array, shape: MessageShape = FLAT): T {
  const message = decoded(type, new BinaryReader(bytes));
  const fault = wireFault(bytes, shape);
  if (fault !== undefined) throw new MalformedMessage(fault);
  return message;
}

function decoded<T>(type: MessageType<T>, reader: BinaryReader): T {
  try {
    return type.decode(reader);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new MalformedMessage(reason === 'premature EOF' ? 'unexpected EOF' : reason, { cause: error });
  }
}
