/** Implements etcd's election service on top of KeyQueue: campaign, proclaim, resign, leader and observe. */
import type { ByteString } from '../../lib/bytes.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { TxnOp } from '../../state/model/command.ts';
import type { KeyValue } from '../../state/model/result.ts';
import type { Header, RequestOptions, TxnReply } from '../member.ts';
import {
  callerIn,
  createdAt,
  deleteCommand,
  KeyQueue,
  type KeyQueueDeps,
  type Ownership,
  putCommand,
  retryRead,
} from './key-queue.ts';
import { toWatchSpec, watchOutputs } from '../watch/watch-outputs.ts';

export interface Leadership {
  readonly key: ByteString;
  readonly createRevision: number;
  readonly lease: bigint;
}

export interface Observed {
  readonly revision: number;
  /** The election leader's key, with the value that it proclaimed. */
  readonly kv: KeyValue;
}

export class Election {
  readonly #deps: KeyQueueDeps;

  constructor(deps: KeyQueueDeps) {
    this.#deps = deps;
  }

  /** Waits until the caller is elected. If the lease is already a candidate, its value is updated at once. */
  campaign(name: ByteString, lease: bigint, value: ByteString, options: RequestOptions): Promise<Ownership> {
    return new KeyQueue(this.#deps, name).enter(lease, value, options);
  }

  /** Updates the election leader's value. Rejects with NOT_ELECTED if the leadership has ended. */
  async proclaim(leadership: Leadership, value: ByteString, options: RequestOptions): Promise<Header> {
    const { key, lease } = leadership;
    const { succeeded, header } = await this.#asLeader(leadership, putCommand(key, value, lease), options);
    if (!succeeded) throw new QuorateError('NOT_ELECTED');
    return header;
  }

  /** Gives up the leadership. Does nothing if it has already ended. */
  async resign(leadership: Leadership, options: RequestOptions): Promise<Header> {
    const { header } = await this.#asLeader(leadership, deleteCommand(leadership.key), options);
    return header;
  }

  /** Returns the election leader's key. Rejects with NO_ELECTED if there is no leader. */
  async leader(name: ByteString, options: RequestOptions): Promise<{ readonly header: Header; readonly kv: KeyValue }> {
    const { header, kv } = await new KeyQueue(this.#deps, name).first(options);
    if (kv === undefined) throw new QuorateError('NO_ELECTED');
    return { header, kv };
  }

  /**
   * Yields the current election leader, then each new leader and proclaimed value, in order. A short-lived leader may
   * be skipped. Throws if it is aborted, or if reading or watching the election's keys fails. A read that times out is
   * retried.
   */
  async *observe(name: ByteString, options: RequestOptions): AsyncGenerator<Observed, never> {
    const queue = new KeyQueue(this.#deps, name);
    for (;;) {
      const { header, kv } = await retryRead(() => queue.first(callerIn(options)), options.signal);
      if (kv === undefined) await this.#untilCandidate(queue, header.revision + 1, options);
      else yield* this.#follow(kv, header.revision, options);
    }
  }

  async #untilCandidate(queue: KeyQueue, from: number, options: RequestOptions): Promise<void> {
    const spec = { ...toWatchSpec(queue.prefix, queue.end, from), noDelete: true };
    for await (const { kind } of watchOutputs(this.#deps.watches, [spec], options)) if (kind !== 'created') return;
  }

  /** Yields the values that one election leader proclaims, until its key is deleted. */
  async *#follow(leader: KeyValue, revision: number, options: RequestOptions): AsyncGenerator<Observed, void> {
    yield { revision, kv: leader };
    for await (const output of watchOutputs(this.#deps.watches, [toWatchSpec(leader.key, '', revision + 1)], options)) {
      if (output.kind === 'canceled') return;
      if (output.kind !== 'events') continue;
      for (const event of output.events) {
        if (event.type === 'delete') return;
        yield { revision: event.revision.main, kv: event.kv };
      }
    }
  }

  #asLeader({ key, createRevision }: Leadership, op: TxnOp, options: RequestOptions): Promise<TxnReply> {
    const compares = [createdAt(key, createRevision)];
    return this.#deps.kv.txn({ kind: 'txn', compares, success: [op], failure: [] }, options);
  }
}
