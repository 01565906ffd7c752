/**
 * Generates the calls of the differential suite. The same seed and the same responses yield the same calls.
 *
 * These requests are never generated, because Quorate rejects them while etcd 3.4 accepts them or crashes:
 *
 * | request                                       | etcd 3.4                     | Quorate                        |
 * | sort_target that no enum names                | the process crashes          | invalid sort option            |
 * | sort_order that no enum names                 | ignored                      | invalid sort option            |
 * | compare result or target that no enum names   | true, or compared with 0     | refused, nothing evaluated     |
 * | txn nested deeper than Quorate's depth limit  | up to 128 levels             | refused, naming the limit      |
 * | put keeping the value or lease of a key that  | the process crashes          | duplicate key                  |
 * |   the same txn deletes by an inverted range   |                              |                                |
 *
 * Messages over the gRPC size limit are generated. Both servers reject them, with different texts.
 */
import type { Call } from './call.ts';
import { Draw } from './draw.ts';
import { bigKey, noBytes, openEnd } from './key-space.ts';
import { drawRange, drawRevision, type History, plainRange } from './range-generator.ts';
import { drawDelete, drawnLeases, drawPut, drawTxn, plainPut } from './txn-generator.ts';

/**
 * etcd's --max-request-bytes. It applies to the replicated request, which is up to `framingBytesMax` larger than a put.
 */
const requestBytesMax = 1_572_864;
const framingBytesMax = 18;
/** The largest message that the gRPC layer accepts. */
const messageBytesMax = requestBytesMax + 524_288;
/** The bytes that a put of a big value needs besides the value: the key, tags and lengths. */
const bigPutOverhead = 2 + bigKey.length + 4;

export class CallGenerator {
  readonly #draw: Draw;
  /** Calls that must follow the last one drawn. */
  readonly #queued: Call[] = [];

  constructor(seed: number) {
    this.#draw = new Draw(seed);
  }

  next(history: History): Call {
    return this.#queued.shift() ?? this.#drawCall(history);
  }

  #drawCall(history: History): Call {
    const draw = this.#draw;
    if (draw.chance(2)) return this.#drawBigPut();
    return draw.weighted<Call>(
      [300, () => ({ kind: 'put', request: drawPut(draw) })],
      [320, () => ({ kind: 'range', request: drawRange(draw, history) })],
      [100, () => ({ kind: 'deleteRange', request: drawDelete(draw) })],
      [270, () => ({ kind: 'txn', request: drawTxn(draw, history) })],
      [10, () => ({ kind: 'compact', request: drawCompaction(draw, history) })],
      [24, () => drawLeaseCall(draw)],
    );
  }

  #drawBigPut(): Call {
    const bytes = this.#draw.pick([
      requestBytesMax - framingBytesMax,
      requestBytesMax + 1,
      messageBytesMax,
      messageBytesMax + 1,
    ]);
    this.#queued.push({ kind: 'deleteRange', request: { key: bigKey, rangeEnd: noBytes, prevKv: false } });
    return { kind: 'put', request: plainPut(bigKey, Buffer.alloc(bytes - bigPutOverhead, 'x')) };
  }
}

/** Draws a lease call. The TTLs are long enough that no lease expires during the suite. */
function drawLeaseCall(draw: Draw): Call {
  const ID = draw.pick([...drawnLeases, ...drawnLeases, 0n, 77n]);
  return draw.weighted<Call>(
    // Avoid ID 0, for which each server would choose a different ID.
    [10, () => ({ kind: 'leaseGrant', request: { ID: ID === 0n ? 77n : ID, TTL: draw.pick(ttls) } })],
    [6, () => ({ kind: 'leaseRevoke', request: { ID } })],
    [6, () => ({ kind: 'leaseTimeToLive', request: { ID, keys: draw.chance(700) } })],
  );
}

const ttls = [100_000n, 1_000_000n, 9_000_000_000n, 9_000_000_001n] as const;

function drawCompaction(draw: Draw, history: History): { revision: bigint; physical: boolean } {
  const revision = draw.weighted<bigint>(
    [5, () => BigInt(draw.between(Math.max(history.compacted + 1, 0), history.revision))],
    // Compactions are rare, so draw future revisions explicitly. Otherwise some runs would never test one.
    [2, () => BigInt(history.revision + draw.between(1, 3))],
    [3, () => drawRevision(draw, history)],
  );
  return { revision, physical: draw.chance(100) };
}

/** Returns calls that read all keys at the current revision and at up to `revisionsMax` uncompacted revisions. */
export function sweep(history: History, revisionsMax: number): readonly Call[] {
  const oldest = Math.max(history.compacted, 1);
  const step = Math.max(1, Math.ceil((history.revision - oldest) / revisionsMax));
  const calls: Call[] = [{ kind: 'range', request: plainRange(openEnd, openEnd) }];
  for (let revision = oldest; revision <= history.revision; revision += step) {
    calls.push({ kind: 'range', request: { ...plainRange(openEnd, openEnd), revision: BigInt(revision) } });
  }
  return calls;
}
