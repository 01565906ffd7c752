/** Converts the member's results to session replies. Large results are encoded later, when the client can take them. */
import type { Reply } from '../../../proto/gen/quorate/v1/session.ts';
import type { AwaitRequest, GrantRead } from '../../member/grant-member.ts';
import type { LeaseTimeToLiveReply } from '../../member/lease-member.ts';
import type { DeleteRangeReply, RangeReply, TxnReply } from '../../member/member.ts';
import type { WriteReply } from '../../member/session-member.ts';
import { acquireToWire } from '../coordination/grant-response.ts';
import { deleteRangeToWire, headerOnly, headerToWire, putToWire, rangeToWire, txnToWire } from '../kv/kv-response.ts';
import {
  estimateKvBytes,
  bytesOfOps,
  encodeLargeDeleteRange,
  encodeLargeRange,
  encodeLargeTxn,
  needsSlices,
  type Reader,
} from '../kv/large-response.ts';
import { encodeTimeToLive, leaseGrantToWire, timeToLiveToWire } from '../lease/lease-service.ts';
import { isPlainRange, type PlainResponse } from './plain-response.ts';
import { responseField } from './session-frames.ts';

export type SmallReply = NonNullable<Reply['reply']>;
export type Subscription = AwaitRequest & GrantRead;

/** The payload of one reply. `bytes` is its estimated encoded size. */
export type Content =
  | {
      readonly kind: 'small';
      readonly reply: () => SmallReply;
      readonly bytes: number;
      /** The subscription that this reply announces. */
      readonly subscription?: Subscription | undefined;
    }
  /** A small reply whose content and size are determined when it is written. */
  | { readonly kind: 'deferred'; readonly build: () => Content; readonly bytes: number }
  | { readonly kind: 'plain'; readonly plain: PlainResponse; readonly bytes: number }
  | {
      readonly kind: 'large';
      readonly field: number;
      readonly bytes: number;
      readonly encode: (reader: Reader) => Promise<Buffer>;
    };

/** The estimated size of a reply that holds only integers. */
export const PLAIN_BYTES = 64;

export function small(reply: SmallReply, subscription?: Subscription): Content {
  return { kind: 'small', reply: () => reply, bytes: PLAIN_BYTES, subscription };
}

/** A reply with keys is converted only when it is written, because its message takes about 500 bytes for each key. */
export function listing(reply: () => SmallReply, bytes: number): Content {
  return { kind: 'small', reply, bytes };
}

export function timeToLiveContent(answer: LeaseTimeToLiveReply): Content {
  if (answer.keys.length === 0) return small({ $case: 'leaseTimeToLive', value: timeToLiveToWire(answer) });
  const bytes = answer.keys.reduce((sum, key) => sum + key.length, PLAIN_BYTES);
  return { kind: 'large', field: responseField.leaseTimeToLive, bytes, encode: async () => encodeTimeToLive(answer) };
}

export function rangeContent(answer: RangeReply): Content {
  const bytes = PLAIN_BYTES + estimateKvBytes(answer.kvs);
  if (!needsSlices(bytes)) {
    if (isPlainRange(answer)) return { kind: 'plain', plain: { kind: 'range', answer }, bytes };
    return listing(() => ({ $case: 'range', value: rangeToWire(answer) }), bytes);
  }
  return { kind: 'large', field: responseField.range, bytes, encode: (reader) => encodeLargeRange(answer, reader) };
}

export function txnContent(answer: TxnReply): Content {
  const bytes = PLAIN_BYTES + bytesOfOps(answer.results);
  if (!needsSlices(bytes)) return listing(() => ({ $case: 'txn', value: txnToWire(answer) }), bytes);
  return { kind: 'large', field: responseField.txn, bytes, encode: (reader) => encodeLargeTxn(answer, reader) };
}

function deleteRangeContent(answer: DeleteRangeReply): Content {
  const bytes = PLAIN_BYTES + estimateKvBytes(answer.prevKvs);
  if (!needsSlices(bytes)) return listing(() => ({ $case: 'deleteRange', value: deleteRangeToWire(answer) }), bytes);
  return {
    kind: 'large',
    field: responseField.deleteRange,
    bytes,
    encode: (reader) => encodeLargeDeleteRange(answer, reader),
  };
}

/** Converts the result of a write to a reply payload. Throws RESPONSE_TOO_LARGE. */
export function writeContent(written: WriteReply): Content {
  switch (written.kind) {
    case 'put': {
      const { header, prevKv } = written.answer;
      if (prevKv === undefined) return { kind: 'plain', plain: { kind: 'put', header }, bytes: PLAIN_BYTES };
      return listing(
        () => ({ $case: 'put', value: putToWire(written.answer) }),
        PLAIN_BYTES + estimateKvBytes([prevKv]),
      );
    }
    case 'deleteRange':
      return deleteRangeContent(written.answer);
    case 'txn':
      return txnContent(written.answer);
    case 'leaseGrant':
      return small({ $case: 'leaseGrant', value: leaseGrantToWire(written.answer) });
    case 'compact':
    case 'leaseRevoke':
    case 'grantProclaim':
      return small({ $case: written.kind, value: headerOnly(written) });
    case 'grantAcquire':
      return small({ $case: 'grantAcquire', value: acquireToWire(written.answer) });
    case 'grantRelease': {
      const { header, released } = written;
      return small({ $case: 'grantRelease', value: { header: headerToWire(header), released } });
    }
    case 'void':
      return small({ $case: 'void', value: {} });
  }
}
