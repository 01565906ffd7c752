/** A minimal DNS codec for test servers: a query with one question, and a response with records for that name. */

const HEADER_BYTES = 12;
const CLASS_IN = 1;
/** The header flags of a response with "recursion desired" and "recursion available" set. */
const ANSWER = 0x8180;
const NO_SUCH_NAME = 3;
/** A compression pointer to the name in the question. */
const SAME_NAME = 0xc00c;

export interface DnsQuestion {
  readonly name: string;
  readonly type: number;
}

export function questionIn(message: Buffer): DnsQuestion {
  const end = endOfQuestion(message);
  const labels: string[] = [];
  for (let at = HEADER_BYTES; (message[at] ?? 0) > 0; at += 1 + (message[at] ?? 0)) {
    labels.push(message.toString('latin1', at + 1, at + 1 + (message[at] ?? 0)));
  }
  return { name: labels.join('.'), type: message.readUInt16BE(end - 4) };
}

/** Builds the response to a query from the RDATA of each record. Undefined `records` yield NXDOMAIN. */
export function answerTo(message: Buffer, records: readonly Buffer[] | undefined): Buffer {
  const end = endOfQuestion(message);
  const header = Buffer.alloc(HEADER_BYTES);
  message.copy(header, 0, 0, 2);
  header.writeUInt16BE(records === undefined ? ANSWER + NO_SUCH_NAME : ANSWER, 2);
  header.writeUInt16BE(1, 4);
  header.writeUInt16BE(records?.length ?? 0, 6);
  const type = message.readUInt16BE(end - 4);
  const told = (records ?? []).map((data) => Buffer.concat([headOf(type, data), data]));
  return Buffer.concat([header, message.subarray(HEADER_BYTES, end), ...told]);
}

function endOfQuestion(message: Buffer): number {
  return message.indexOf(0, HEADER_BYTES) + 5;
}

/** Builds a record's header. Its TTL is 0, so that resolvers do not cache the record. */
function headOf(type: number, data: Buffer): Buffer {
  const head = Buffer.alloc(12);
  head.writeUInt16BE(SAME_NAME, 0);
  head.writeUInt16BE(type, 2);
  head.writeUInt16BE(CLASS_IN, 4);
  head.writeUInt16BE(data.length, 10);
  return head;
}
