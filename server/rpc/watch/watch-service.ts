/** The gRPC service etcdserverpb.Watch. Watchers are served from this member's local state. */
import { WatchDefinition } from '../../../proto/gen/etcd/watch.ts';
import type { StreamCalls } from '../call/registry.ts';
import type { StreamGuard } from '../call/stream-guard.ts';
import { LargeResponses } from './large-responses.ts';
import { WatchEncoder } from './watch-response.ts';
import { WatchCall, type WatchCallDeps } from './watch-call.ts';

export interface WatchServiceOptions extends Omit<WatchCallDeps, 'caller' | 'encoder' | 'large' | 'over'> {
  readonly streams: StreamCalls;
  readonly guard: StreamGuard;
  /** Responses are split at this size for watchers that allow fragments. */
  readonly fragmentBytes: number;
  /** Receives the open streams. Default: they are not listed. */
  readonly watchCalls?: WatchCalls | undefined;
}

/** The open watch streams of a member, for the web console. */
export class WatchCalls extends Set<WatchCall> {
  /** Returns up to `max` streams, the one with the highest lag first. */
  slowest(max: number): WatchCall['progress'][] {
    const all = [...this].map(({ progress }) => progress);
    return all.sort((a, b) => b.lag - a.lag || b.queuedBytes - a.queuedBytes).slice(0, max);
  }
}

export function serveWatches({ streams, guard, fragmentBytes, watchCalls, ...deps }: WatchServiceOptions): void {
  const encoder = new WatchEncoder({ headerAt: (revision) => deps.source.header(revision), fragmentBytes });
  const large = new LargeResponses(deps.clock);
  streams.serve(WatchDefinition, WatchDefinition.methods.watch, (stream) => {
    let unsubscribe = (): void => undefined;
    const call: WatchCall = new WatchCall(stream, {
      ...deps,
      encoder,
      large,
      caller: guard.callerOf(stream),
      over: () => {
        watchCalls?.delete(call);
        unsubscribe();
      },
    });
    watchCalls?.add(call);
    unsubscribe = guard.subscribe(stream, (error) => call.end(error), { followsChanges: true });
    return call;
  });
}
