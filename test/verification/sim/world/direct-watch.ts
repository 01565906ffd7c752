/** A watch stream that reads directly from the member, without gRPC, as in-process consumers do. */
import type { StreamReader, WatchOutput, WatchSource, WatchStream } from '../../../../server/member/member.ts';
import type { Event } from '../../../../server/state/model/result.ts';
import type { Outlet, ServedWatch } from './watch-stream.ts';
import type { SimWatchRequest, SimWatchResponse } from './watch-deps.ts';

export class DirectWatch implements ServedWatch, StreamReader {
  readonly #outlet: Outlet;
  readonly #stream: WatchStream;
  /** The events of a batch whose last part was not taken yet. */
  #parts: readonly Event[] = [];
  #isOver = false;

  constructor(source: Pick<WatchSource, 'watch'>, outlet: Outlet) {
    this.#outlet = outlet;
    this.#stream = source.watch(this);
  }

  request(ask: SimWatchRequest): void {
    if (this.#isOver) return;
    if (ask.kind === 'create') this.#stream.create(ask.spec, ask.id);
    else if (ask.kind === 'cancel') this.#stream.cancel(ask.id);
    else this.#stream.requestProgress();
  }

  drained(): void {
    this.readable();
  }

  gone(): void {
    this.#isOver = true;
    this.#stream.close();
  }

  stopped(): void {
    if (this.#isOver) return;
    this.gone();
    this.#outlet.end('the member stops');
  }

  readable(): void {
    while (this.#outlet.hasRoom) {
      const output = this.#stream.take();
      if (output === undefined) return;
      const events = output.kind === 'events' ? [...this.#parts, ...output.events] : [];
      const hasMore = output.kind === 'events' && output.hasMore === true;
      this.#parts = hasMore ? events : [];
      if (!hasMore) this.#outlet.send(responseFrom(output, events));
    }
  }

  ended(): void {
    this.#isOver = true;
    this.#outlet.end('the member has ended it');
  }
}

function responseFrom(output: WatchOutput, events: readonly Event[]): SimWatchResponse {
  if (output.kind !== 'events') return output;
  const { kind, watchId, revision } = output;
  return { kind, watchId, revision, events, isFragment: false };
}
