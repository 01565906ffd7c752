/**
 * Publishes to Node's diagnostics channels: `tracing:quorate:request:*` around every request, and single events on
 * `quorate:retry`, `quorate:lease`, `quorate:history`, `quorate:watch` and `quorate:work`. For `quorate:grant`, see grant-trace.ts.
 * Messages contain no keys or values.
 */
import { type Channel, channel, tracingChannel } from 'node:diagnostics_channel';
import type { Caller, CallOptions, Writes } from '../calls/caller.ts';
import type { Revision } from '../core/ids.ts';
import { checkedTraceparent } from '../core/trace-context.ts';
import type { CallTrace, Request, RequestKind } from '../wire/request.ts';
import { type RequestSubject, subjectOf } from '../wire/request-subject.ts';

/**
 * The message of the `quorate:request` tracing channel, to which Node adds `result` or `error`. `attempts`, `member`,
 * `revision` and `outcome` are final only when the request has ended.
 */
export interface RequestTrace extends RequestSubject, CallTrace {
  /** The type of the request in the protocol. */
  readonly kind: RequestKind;
  readonly isWrite: boolean;
  /** The size of the encoded request. */
  readonly bytes: number;
  /**
   * The W3C `traceparent` that is sent to the member. A `start` subscriber sets it; a malformed value is not sent. It
   * is already set if the request belongs to the span of a lock acquisition.
   */
  traceparent: string | undefined;
}

/** The message of the `quorate:watch` diagnostics channel. */
export interface WatchTrace {
  /**
   * - `opened`: the watch delivers all events after `revision`.
   * - `behind`: the consumer is too slow, so the client paused fetching events at `revision`.
   * - `resynced`: undelivered events before `revision` are lost.
   */
  readonly kind: 'opened' | 'behind' | 'resynced';
  /** Identifies the watch within this process. */
  readonly watch: number;
  readonly revision: Revision;
}

/** The message of the `quorate:work` diagnostics channel: one measurement of a registry, partition set, queue or feed. */
export interface WorkTrace {
  readonly metric:
    | 'registry.instances'
    | 'partitions.owned'
    | 'queue.jobs'
    | 'queue.depth'
    | 'feed.events'
    | 'feed.snapshots'
    | 'feed.lag';
  /** The name of the service, partition set, queue or feed. */
  readonly name: string;
  readonly value: number;
  /** For `queue.jobs`: added, completed, retried, recovered or dead. */
  readonly outcome: string | undefined;
}

const requests = tracingChannel<RequestTrace>('quorate:request');
export const retryChannel: Channel<unknown> = channel('quorate:retry');
export const connectionChannel: Channel<unknown> = channel('quorate:connection');
export const dropChannel: Channel<unknown> = channel('quorate:drop');
export const leaseChannel: Channel<unknown> = channel('quorate:lease');
export const historyChannel: Channel<unknown> = channel('quorate:history');
const watches = channel('quorate:watch');
const work = channel('quorate:work');

export function areRequestsTraced(): boolean {
  return requests.hasSubscribers;
}

export class TracedCaller implements Caller {
  readonly #caller: Caller;

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  call<Answer>(request: Request<Answer>, options: CallOptions): Promise<Answer> {
    if (!requests.hasSubscribers) return this.#caller.call(request, options);
    const trace = traceOf(request);
    // `tracePromise` calls this after the `start` subscribers, which may have set `trace.traceparent`.
    const call = (): Promise<Answer> =>
      this.#caller.call({ ...request, traceparent: checkedTraceparent(trace.traceparent), trace }, options);
    return requests.tracePromise(call, trace);
  }

  get writes(): Writes {
    return this.#caller.writes;
  }

  close(timeoutMs: number): Promise<void> {
    return this.#caller.close(timeoutMs);
  }
}

function traceOf(request: Request<unknown>): RequestTrace {
  const { kind, isWrite, body, traceparent } = request;
  const result = { attempts: 0, member: undefined, revision: undefined, outcome: 'notApplied' } as const;
  return { kind, isWrite, bytes: body.length, ...subjectOf(request), traceparent, ...result };
}

export function traceWatch(kind: WatchTrace['kind'], watch: number, revision: Revision): void {
  if (watches.hasSubscribers) watches.publish({ kind, watch, revision } satisfies WatchTrace);
}

export function traceWork(metric: WorkTrace['metric'], name: string, value: number, outcome?: string): void {
  if (work.hasSubscribers) work.publish({ metric, name, value, outcome } satisfies WorkTrace);
}
