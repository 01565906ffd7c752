/**
 * Protobuf encoding and decoding for the RPC layer. Encoding reuses one writer, which is three times faster for small
 * messages. Decoding rejects input that is not exactly one well-formed message.
 */
import { BinaryReader, BinaryWriter } from '@bufbuild/protobuf/wire';
import { messageOf } from '../../lib/quorate-error.ts';
import { ReusedWriter } from '../../lib/reused-writer.ts';
import { FLAT, type MessageShape, wireFault } from './wire-check.ts';

/** The codec that ts-proto generates for a message type. */
export interface MessageType<T> {
  encode(message: T, writer?: BinaryWriter): BinaryWriter;
  decode(input: BinaryReader, length?: number): T;
}

/** Thrown for bytes that are not a valid message of the expected type. The error text matches etcd's. */
export class MalformedMessage extends Error {
  override readonly name = 'MalformedMessage';

  constructor(reason: string, options?: ErrorOptions) {
    super(`grpc: error unmarshalling request: ${reason}`, options);
  }
}

/** An identity serializer for grpc-js methods whose messages Quorate encodes and decodes itself. */
export function passBytes(bytes: Buffer): Buffer {
  return bytes;
}

const writer = new ReusedWriter(() => new BinaryWriter());

/** Encodes a message into a Buffer that the caller owns. */
export function encodeMessage<T>(type: MessageType<T>, message: T): Buffer {
  return encodeWith((to) => type.encode(message, to));
}

/** Like `encodeMessage`, but cheaper for a small message that the caller copies. */
export function encodeBytes<T>(type: MessageType<T>, message: T): Uint8Array {
  return writer.encodeBytes((to) => type.encode(message, to));
}

/** Encodes whatever `write` writes. If `write` throws, its partial output is discarded. */
export function encodeWith(write: (to: BinaryWriter) => unknown): Buffer {
  return writer.encode(write);
}

/** Decodes a message or throws MalformedMessage. `shape` lists the nested messages, which are validated too. */
export function decodeMessage<T>(type: MessageType<T>, bytes: Uint8Array, shape: MessageShape = FLAT): T {
  let message: T;
  try {
    message = type.decode(new BinaryReader(bytes));
  } catch (error) {
    const reason = messageOf(error);
    throw new MalformedMessage(reason === 'premature EOF' ? 'unexpected EOF' : reason, { cause: error });
  }
  const fault = wireFault(bytes, shape);
  if (fault !== undefined) throw new MalformedMessage(fault);
  return message;
}
