/** Adds the values of keys to a reply or notice that reports a grant. */
import { RangeResponse } from '../../../proto/gen/etcd/kv.ts';
import type { GrantMember, GrantRead } from '../../member/grant-member.ts';
import type { Caller } from '../../state/model/caller.ts';
import { encodeMessage } from '../framing/codec.ts';
import { rangeToWire } from '../kv/kv-response.ts';
import { estimateKvBytes } from '../kv/large-response.ts';
import { type Content, listing, PLAIN_BYTES, small, type SmallReply } from './reply-content.ts';

/**
 * The keys are read only when the reply is written. So no value waits in memory for a slow client, and the reads for
 * thousands of shared holders are spread over several iterations of the event loop.
 */
export function withGrantValues(
  grants: Pick<GrantMember, 'values'>,
  read: GrantRead,
  caller: Caller,
  reply: (values?: Buffer) => SmallReply,
): Content {
  if (read.keys.length === 0) return small(reply());
  const build = (): Content => {
    const values = grants.values(read, caller);
    // Keys without an entry count too, because their lookup takes time.
    const bytes = PLAIN_BYTES * read.keys.length + estimateKvBytes(values?.kvs ?? []);
    return listing(() => reply(values && encodeMessage(RangeResponse, rangeToWire(values))), bytes);
  };
  return { kind: 'deferred', bytes: PLAIN_BYTES, build };
}
