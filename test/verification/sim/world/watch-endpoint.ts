/**
 * The watch API of a running member, as simulated clients use it. It checks that no response reveals an uncommitted
 * revision, that no stream buffers more than its limit, and that lagging watchers keep catching up.
 */
import { MEMBER } from '../../../../server/state/model/caller.ts';
import type { Random } from '../../../../server/lib/random.ts';
import type { KvMember } from '../../../../server/member/kv-member.ts';
import type { StreamReader, WatchSource, WatchStream } from '../../../../server/member/member.ts';
import type { WatchLimits } from '../../../../server/watch/watch-limits.ts';
import type { Report } from '../checks/check-report.ts';
import type { SimProcess } from '../../../../testing/virtual/process.ts';
import { DirectWatch } from './direct-watch.ts';
import type { AnswerChecks } from '../checks/answers.ts';
import type { Trace } from './trace.ts';
import type { VirtualTime } from '../../../../testing/virtual/time.ts';
import { type Outlet, type ServedWatch, SimWatchStream } from './watch-stream.ts';
import type { WatchConnection, WatchListener, WatchTarget, SimWatchResponse, SimWatchOptions } from './watch-deps.ts';
import { GrpcWatch } from './grpc-watch.ts';

export interface WatchEndpointDeps {
  readonly id: bigint;
  readonly kv: KvMember;
  readonly process: SimProcess;
  readonly time: VirtualTime;
  readonly trace: Trace;
  readonly random: Random;
  readonly checks: AnswerChecks;
  readonly limits: WatchLimits;
  readonly report: Report;
  /** Randomly decides whether a stream breaks at the current message. */
  readonly isLost: () => boolean;
  /** Called just before a response is sent. The member may crash here. */
  readonly beforeResponse: () => void;
}

export class WatchEndpoint implements WatchTarget {
  readonly #deps: WatchEndpointDeps;
  readonly #streams = new Set<SimWatchStream>();
  readonly #sources = new Set<CheckedStream>();

  constructor(deps: WatchEndpointDeps) {
    this.#deps = deps;
  }

  get watchers(): number {
    return this.#deps.kv.watchers;
  }

  open(listener: WatchListener, options: SimWatchOptions): WatchConnection {
    const { process, time, random, isLost } = this.#deps;
    const stream = new SimWatchStream(listener, {
      process,
      time,
      random,
      window: options.window,
      isLost,
      beforeSend: (response) => this.#beforeSend(response),
      over: (each) => this.#streams.delete(each),
    });
    this.#streams.add(stream);
    stream.open((outlet) => this.#serve(outlet, options));
    return stream;
  }

  /** Ends every stream because the member is shutting down. */
  stop(): void {
    for (const stream of this.#streams) stream.stopped();
  }

  /** Breaks every stream because the member's process has ended. */
  end(): void {
    for (const stream of this.#streams) stream.processEnded();
    this.#streams.clear();
  }

  /**
   * Detects a lost wakeup: a watcher is behind and its stream is empty, but the member reads no history. Call it only
   * when no deferred callback is pending, because the member catches up in such callbacks.
   */
  checkWakeups(): void {
    const { kv, process, report, id } = this.#deps;
    if (kv.watchersBehind === 0 || kv.openReads > 0 || !kv.isReady || process.isPaused) return;
    if ([...this.#sources].some(({ needsHistory }) => needsHistory))
      report('watch-wakes', `m${id} reads no history for a lagging watcher whose stream is empty`);
  }

  #serve(outlet: Outlet, options: SimWatchOptions): ServedWatch {
    const { process, random } = this.#deps;
    const stream = new CheckedStream(this.#deps);
    this.#sources.add(stream);
    const served = options.isWire
      ? new GrpcWatch({ source: stream, outlet, process, random, options })
      : new DirectWatch(stream, outlet);
    return {
      request: (ask) => {
        stream.requests += 1;
        served.request(ask);
      },
      drained: () => {
        stream.check();
        served.drained();
      },
      gone: () => {
        this.#sources.delete(stream);
        served.gone();
      },
      stopped: () => served.stopped(),
    };
  }

  #beforeSend(response: SimWatchResponse): boolean {
    const { process, beforeResponse, checks, id, trace } = this.#deps;
    if (process.isEnded) return false;
    beforeResponse();
    if (process.isEnded) return false;
    const { revision, kind } = response;
    checks.answered(id, `a watch's ${kind}`, revision, undefined);
    const count = response.kind === 'events' ? response.events.length : 0;
    trace.event(
      () => `m${id} sends a watch response: ${describeResponse(response)}`,
      Number(id),
      kind.length,
      revision,
      count,
    );
    return true;
  }
}

/** A watch source for exactly one stream, which checks that the stream's buffer stays bounded. */
class CheckedStream implements WatchSource {
  /** The number of requests that the client has sent on the stream. */
  requests = 0;
  readonly #deps: WatchEndpointDeps;
  #stream: WatchStream | undefined;

  constructor(deps: WatchEndpointDeps) {
    this.#deps = deps;
  }

  /** Whether a watcher is behind and the buffer is empty. It avoids `takesHistory`, which can change the stream. */
  get needsHistory(): boolean {
    return this.#stream !== undefined && this.#stream.behind.size > 0 && this.#stream.queued.outputs === 0;
  }

  watch(reader: StreamReader): WatchStream {
    const readable = (): void => {
      this.check();
      reader.readable();
    };
    this.#stream = this.#deps.kv.watch({ readable, ended: () => reader.ended() }, MEMBER);
    return this.#stream;
  }

  /**
   * Checks the buffer limit. Control responses are exempt: one per request, plus one per watcher that a compaction
   * cancels.
   */
  check(): void {
    const { limits, report, id } = this.#deps;
    const { streamBatchesMax } = limits;
    const outputs = this.#stream?.queued.outputs ?? 0;
    if (outputs <= streamBatchesMax + 2 * this.requests) return;
    report(
      'watch-bounded',
      `m${id} buffers ${outputs} responses for one stream; the limit is ${streamBatchesMax} batches`,
    );
  }

  header(revision: number): ReturnType<WatchSource['header']> {
    return this.#deps.kv.header(revision);
  }
  get isReady(): boolean {
    return this.#deps.kv.isReady;
  }
  onReadyChange(listener: (isReady: boolean) => void): void {
    this.#deps.kv.onReadyChange(listener);
  }
}

function describeResponse(response: SimWatchResponse): string {
  const { kind, revision } = response;
  if (kind === 'refused') return `refused, ${response.reason}`;
  const rest = {
    created: () => '',
    progress: () => '',
    canceled: () =>
      response.kind === 'canceled' && response.compactRevision > 0 ? ` compacted ${response.compactRevision}` : '',
    events: () => (response.kind === 'events' ? ` ${response.events.map(describeEvent).join(' ')}` : ''),
  }[kind]();
  return `${response.watchId} ${kind} at revision ${revision}${rest}`;
}

function describeEvent({ type, kv }: Extract<SimWatchResponse, { kind: 'events' }>['events'][number]): string {
  return `${type} ${JSON.stringify(kv.key)}@${kv.modRevision}`;
}
