/**
 * Encodes the stored reply to a plain put: a successful put that returns no previous value. The encoder is hand-written
 * because every member may store one such reply per put. Its output must match session-codec.ts, which encodes all
 * other replies.
 */
import type { WireWriter } from '../../lib/wire-writer.js';
import type { SessionReply } from '../../state/model/result.js';

const tag = { session: 0x08, sequence: 0x10, settled: 0x18, contactMs: 0x20, revision: 0x28, operation: 0x3a } as const;
const beforeTag = 0x78;
const putTag = 0x12;

/** An upper bound on the encoded size of the cached reply to a put without `prevKv`: only tags and integers. */
export const PLAIN_REPLY_BYTES_MAX = 80;

export function isPlain({ outcome }: SessionReply): boolean {
  return outcome.ok && outcome.result.kind === 'put' && outcome.result.prevKv === undefined;
}

/** Encodes the cached reply to a successful put that returns no previous value (`isPlain`). */
export function writePlainReply(writer: WireWriter, reply: SessionReply): void {
  const { session, sequence, settled, contactMs, revision, before = 0 } = reply;
  if (session > 0) writer.varintField(tag.session, session);
  if (sequence > 0) writer.varintField(tag.sequence, sequence);
  if (settled > 0) writer.varintField(tag.settled, settled);
  if (contactMs > 0) writer.varintField(tag.contactMs, contactMs);
  if (revision > 0) writer.varintField(tag.revision, revision);
  writer.varintField(tag.operation, 2);
  writer.varintField(putTag, 0);
  if (before > 0) writer.varintField(beforeTag, before);
}
