/** Generates the KV requests that need the most memory. */
import {
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  type RequestOp,
  TxnRequest,
} from '../../../../proto/gen/etcd/kv.ts';
import type { Random } from '../../../../server/lib/random.ts';
import { pick } from '../../../../testing/virtual/draws.ts';
import { ALL_KEYS, type Data, keyOf, LEASES } from './data.ts';

export class Draw {
  /** The member's revision when the wave of requests began. */
  revision = 1;
  /** Whether requests may delete much of the data. */
  isDestructive = false;
  readonly random: Random;
  readonly data: Data;

  constructor(random: Random, data: Data) {
    this.random = random;
    this.data = data;
  }

  pick<T>(...items: readonly T[]): T {
    return pick(this.random, items);
  }

  flag(): boolean {
    return this.random.below(2) === 0;
  }

  key(): Buffer {
    return keyOf(this.random.below(this.data.keys));
  }

  value(): Buffer {
    return Buffer.alloc(this.pick(10, 100_000, 900_000, 1_400_000), this.pick('v', '\x01', '€'));
  }

  /** Returns a lease that the fill uses, or another one. */
  lease(): bigint {
    return BigInt(this.pick(1, 1, 1 + this.random.below(LEASES)));
  }

  /** Returns 0 for the current revision, or an old revision. */
  anyRevision(): bigint {
    return BigInt(this.pick(0, 0, 1 + this.random.below(this.revision), Math.ceil(this.revision / 3)));
  }
}

export function range(draw: Draw): RangeRequest {
  return RangeRequest.fromPartial({
    ...ALL_KEYS,
    limit: draw.pick(0n, 0n, 1n, 2_000n),
    revision: draw.anyRevision(),
    keysOnly: draw.flag(),
    countOnly: draw.pick(false, false, false, true),
    serializable: draw.flag(),
    ...(draw.flag() && { sortOrder: draw.pick(1, 2), sortTarget: draw.pick(0, 1, 2, 3, 4) }),
  });
}

/** Returns a range of up to 2,000 keys, which a member reads without yielding. */
export function shortRange(draw: Draw): RangeRequest {
  const rangeEnd = keyOf(Math.min(draw.pick(1, 600, 2_000), Math.ceil(200_000 / draw.data.shape.valueBytes)));
  return RangeRequest.fromPartial({ key: ALL_KEYS.key, rangeEnd, revision: draw.anyRevision(), keysOnly: draw.flag() });
}

export function put(draw: Draw): PutRequest {
  return PutRequest.fromPartial({ key: draw.key(), value: draw.value(), prevKv: draw.flag() });
}

export function deletion(draw: Draw): DeleteRangeRequest {
  return DeleteRangeRequest.fromPartial({ ...(draw.isDestructive ? ALL_KEYS : { key: draw.key() }), prevKv: true });
}

const reading = (value: RangeRequest): RequestOp => ({ request: { $case: 'requestRange', value } });

/** Returns a read-only transaction with as many ranges as one list may hold. */
export function readTxn(draw: Draw): TxnRequest {
  const op = reading(draw.pick(range, shortRange)(draw));
  return TxnRequest.fromPartial({ success: Array.from({ length: draw.pick(2, 128) }, () => op) });
}

export function txn(draw: Draw): TxnRequest {
  const one = RangeRequest.fromPartial({ key: Buffer.from('k') });
  const deleting: RequestOp = { request: { $case: 'requestDeleteRange', value: deletion(draw) } };
  const putting = (): RequestOp => ({ request: { $case: 'requestPut', value: put(draw) } });
  return draw.pick<() => TxnRequest>(
    () => readTxn(draw),
    () => nested(reading(shortRange(draw)), [60, 60]),
    () => nested(reading(one), draw.pick([40, 40, 4], [40, 40, 40], [20, 20, 20, 20])),
    () => TxnRequest.fromPartial({ success: [...readTxn(draw).success.slice(1), deleting] }),
    () => TxnRequest.fromPartial({ success: [putting(), reading(range(draw))] }),
  )();
}

/** Returns a transaction that compares one key, or deletes one range, many times. */
export function repetitiveTxn(draw: Draw): TxnRequest {
  if (draw.isDestructive) return nested({ request: { $case: 'requestDeleteRange', value: deletion(draw) } }, [100]);
  const value = TxnRequest.fromPartial({ compare: Array.from({ length: 60 }, () => ({ key: ALL_KEYS.key })) });
  return nested({ request: { $case: 'requestTxn', value } }, [draw.pick(6, 60)]);
}

/** Returns nested transactions with lists of these lengths. The innermost lists repeat `op`. */
function nested(op: RequestOp, [length = 0, ...inner]: readonly number[]): TxnRequest {
  const each: RequestOp = inner.length === 0 ? op : { request: { $case: 'requestTxn', value: nested(op, inner) } };
  return { compare: [], success: Array.from({ length }, () => each), failure: [] };
}
