/**
 * A hand-written fast decoder for the most frequent client message of session.proto: a batch of only puts without a
 * lease. The generated decoder, which allocates an ArrayBuffer for every key and value, handles all other messages.
 * Both decoders must produce the same result.
 */
import { WireReader } from '../../lib/wire-reader.js';
import type { PutCommand } from '../../state/model/command.js';

/** A put Request of session.proto, decoded directly to the state machine's PutCommand. It is not validated yet. */
export interface PlainPut {
  readonly number: bigint;
  readonly sequence: bigint;
  readonly timeoutMs: number;
  readonly request: { readonly $case: 'plainPut'; readonly value: PutCommand };
  readonly traceparent: string;
}

export interface PlainPuts {
  /** The requests, each with its encoded size. */
  readonly requests: readonly { readonly request: PlainPut; readonly bytes: number }[];
  readonly settled: bigint;
}

const frameTag = { requests: 0x12 } as const;
const requestsTag = { request: 0x0a, settled: 0x10 } as const;
const requestTag = { number: 0x08, sequence: 0x10, timeoutMs: 0x18, put: 0x2a } as const;
const putTag = { key: 0x0a, value: 0x12, prevKv: 0x20, ignoreValue: 0x28, ignoreLease: 0x30 } as const;
/** The two bytes of the tag of the `traceparent` field. */
const traceparentTag = [0xa2, 0x01] as const;
const TRACEPARENT = /^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$/;
const TIMEOUT_MS_MAX = 2 ** 32 - 1;

/** Decodes a batch of only lease-free puts. Returns undefined for any other batch, or an unusual field order. */
export function readPlainPuts(frame: Buffer): PlainPuts | undefined {
  const reader = new WireReader(frame);
  reader.expect(frameTag.requests);
  const end = reader.end();
  if (end !== frame.length) return undefined;
  const requests: { request: PlainPut; bytes: number }[] = [];
  while (reader.has(requestsTag.request)) {
    const requestEnd = reader.end();
    const bytes = requestEnd - reader.position;
    const request = readPlainPut(reader, requestEnd);
    if (request === undefined) return undefined;
    requests.push({ request, bytes });
  }
  const settled = reader.has(requestsTag.settled) ? reader.varint() : 0;
  return reader.isAt(end) ? { requests, settled: BigInt(settled) } : undefined;
}

function readPlainPut(reader: WireReader, requestEnd: number): PlainPut | undefined {
  const number = reader.has(requestTag.number) ? reader.varint() : 0;
  const sequence = reader.has(requestTag.sequence) ? reader.varint() : 0;
  const timeoutMs = reader.has(requestTag.timeoutMs) ? reader.varint() : 0;
  reader.expect(requestTag.put);
  const putEnd = reader.end();
  if (timeoutMs > TIMEOUT_MS_MAX) return undefined;
  const key = reader.has(putTag.key) ? reader.byteString() : '';
  const value = reader.has(putTag.value) ? reader.byteString() : '';
  const prevKv = reader.has(putTag.prevKv) && reader.varint() !== 0;
  const ignoreValue = reader.has(putTag.ignoreValue) && reader.varint() !== 0;
  const ignoreLease = reader.has(putTag.ignoreLease) && reader.varint() !== 0;
  if (!reader.isAt(putEnd)) return undefined;
  const traceparent = putEnd === requestEnd ? '' : readTraceparent(reader);
  if (traceparent === undefined || !reader.isAt(requestEnd)) return undefined;
  const put = { kind: 'put', key, value, lease: 0n, prevKv, ignoreValue, ignoreLease } as const;
  return {
    number: BigInt(number),
    sequence: BigInt(sequence),
    timeoutMs,
    request: { $case: 'plainPut', value: put },
    traceparent,
  };
}

/** Reads the `traceparent` field. Returns undefined if the next field is not a well-formed traceparent. */
function readTraceparent(reader: WireReader): string | undefined {
  for (const byte of traceparentTag) reader.expect(byte);
  const text = reader.byteString();
  return TRACEPARENT.test(text) ? text : undefined;
}
