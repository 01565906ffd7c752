/**
 * Sends the jobs of `add`. The jobs of a group keep the order of their calls. The first call in a turn of the event loop is
 * sent at once, and further ones share transactions, unless requests are traced: a request has only one parent span.
 */
import { areRequestsTraced } from '../../api/tracing.ts';
import type { Op } from '../../api/txn.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { KeyedQueue } from '../../calls/keyed-queue.ts';
import { WAITING_MAX } from '../../calls/pending-calls.ts';
import { type TimeLeft, withTimeout } from '../../calls/waiting.ts';
import type { ErrorCode } from '../../core/error-code.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import type { AddResult } from '../../wire/txn-wire.ts';
import { BATCH_OPS, type WorkDeps } from '../workers/worker.ts';

/** A job that has passed its schema. */
export interface NewJob {
  readonly id: string;
  readonly op: Op<AddResult>;
  readonly bytes: number;
}

interface Call {
  readonly job: NewJob;
  readonly group: string | undefined;
  readonly left: TimeLeft;
  readonly added: PromiseWithResolvers<boolean>;
}

interface Batch {
  readonly calls: Call[];
  bytes: number;
}

/** Far below the default of `--max-request-bytes`. */
const BATCH_BYTES_MAX = 128 * 1024;
/** Calls share a transaction, and so the deadline of the first, only if their deadlines differ by at most this much. */
const DEADLINE_GAP_MS_MAX = 20;
/** The refusals of a transaction that some of its jobs may not get alone. */
const SHARED_REFUSALS: readonly ErrorCode[] = [
  'QUEUE_FULL',
  'TOO_MANY_OPS',
  'REQUEST_TOO_LARGE',
  'UNSUPPORTED',
  'NO_SPACE',
];

export class QueueProducer {
  readonly #deps: WorkDeps;
  readonly #turns: KeyedQueue;
  /** For each group, the shared transaction whose jobs may have to be sent again. A later job would overtake them. */
  readonly #unconfirmed = new Map<string, Promise<void>>();
  /** Exists from the first call of a turn of the event loop until its end. */
  #batch: Batch | undefined;
  /** Exists while calls are pending. `client.close` waits for `ended`, because a job may not have been sent yet. */
  #pending: { count: number; readonly ended: PromiseWithResolvers<void> } | undefined;

  constructor(deps: WorkDeps) {
    this.#deps = deps;
    this.#turns = new KeyedQueue(deps.clock, WAITING_MAX);
  }

  async add(
    preparing: Promise<NewJob>,
    group: string | undefined,
    left: TimeLeft,
  ): Promise<{ id: string; added: boolean }> {
    const submit = async (): Promise<Call> => {
      const call = { job: await preparing, group, left, added: Promise.withResolvers<boolean>() };
      for (let earlier = this.#trySubmit(call); earlier !== undefined; earlier = this.#trySubmit(call))
        await withTimeout(this.#deps.clock, left(), earlier, 'timed out behind earlier jobs of the group');
      return call;
    };
    // An invalid job can reject before its turn.
    if (group !== undefined) preparing.catch(() => undefined);
    const release = this.#keepClientOpen();
    try {
      const { job, added } = await (group === undefined ? submit() : this.#turns.run(group, submit, left()));
      return { id: job.id, added: await added.promise };
    } finally {
      release?.();
    }
  }

  /** Returns the function that ends the wait of `client.close`. A call after the start of `close` does not extend it. */
  #keepClientOpen(): (() => void) | undefined {
    const { tasks } = this.#deps;
    if (tasks.stopSignal.aborted) return undefined;
    const pending = (this.#pending ??= { count: 0, ended: Promise.withResolvers<void>() });
    if ((pending.count += 1) === 1) void tasks.track({}, pending.ended.promise);
    return () => {
      if ((pending.count -= 1) > 0) return;
      this.#pending = undefined;
      pending.ended.resolve();
    };
  }

  /** Accepts the call, or returns the transaction that it must wait for. */
  #trySubmit(call: Call): Promise<void> | undefined {
    const isAlone = areRequestsTraced();
    if (this.#batch !== undefined && (isAlone || !fits(call, this.#batch))) this.#flush({ calls: [], bytes: 0 });
    const earlier = call.group === undefined ? undefined : this.#unconfirmed.get(call.group);
    if (earlier !== undefined) return earlier;
    if (isAlone) void this.#send([call]);
    else if (this.#batch === undefined) {
      void this.#send([call]);
      this.#batch = { calls: [], bytes: 0 };
      this.#deps.clock.defer(() => this.#flush(undefined));
    } else {
      this.#batch.calls.push(call);
      this.#batch.bytes += call.job.bytes;
    }
    return undefined;
  }

  #flush(next: Batch | undefined): void {
    const calls = this.#batch?.calls ?? [];
    this.#batch = next;
    if (calls.length === 0) return;
    const sending = this.#send(calls);
    if (calls.length === 1) return;
    const groups = calls.flatMap(({ group }) => group ?? []);
    const confirmed = sending.then(() => groups.forEach((group) => this.#unconfirmed.delete(group)));
    for (const group of groups) this.#unconfirmed.set(group, confirmed);
  }

  /** Resolves when each call has its result, or has been sent alone. Never rejects. */
  async #send(calls: readonly Call[]): Promise<void> {
    try {
      const txn = this.#deps.txn().then(...calls.map(({ job }) => job.op));
      const { results } = await txn.commit(calls[0]?.left());
      calls.forEach(({ added }, at) => added.resolve(results[at]?.ok === true));
    } catch (error) {
      const isShared = calls.length > 1 && SHARED_REFUSALS.some((code) => isQuorateError(error, code));
      for (const call of calls) {
        if (isShared) void this.#send([call]);
        else call.added.reject(error as Error);
      }
    }
  }
}

function fits({ job, left }: Call, { calls, bytes }: Batch): boolean {
  const [first] = calls;
  if (first === undefined) return true;
  return calls.length < BATCH_OPS && bytes + job.bytes <= BATCH_BYTES_MAX && endTogether(first.left(), left());
}

function endTogether({ signal, timeout = Infinity }: CallOptions, other: CallOptions): boolean {
  const { timeout: otherTimeout = Infinity } = other;
  return (
    signal === other.signal && (timeout === otherTimeout || Math.abs(timeout - otherTimeout) <= DEADLINE_GAP_MS_MAX)
  );
}
