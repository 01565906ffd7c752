/** The gRPC service etcdserverpb.Watch. Watchers are served from this member's local state. */
import { WatchDefinition } from '@quorate/proto/etcd/watch.js';
import type { StreamCalls } from '../call/registry.js';
import type { StreamGuard } from '../call/stream-guard.js';
import { WatchEncoder } from './watch-response.js';
import { WatchCall, type WatchCallParts } from './watch-call.js';

export interface WatchServiceOptions extends Omit<WatchCallParts, 'caller' | 'encoder' | 'over'> {
  readonly streams: StreamCalls;
  readonly guard: StreamGuard;
  /** Responses are split at this size for watchers that allow fragments. */
  readonly fragmentBytes: number;
}

export function serveWatches({ streams, guard, fragmentBytes, ...parts }: WatchServiceOptions): void {
  const encoder = new WatchEncoder({ headerAt: (revision) => parts.source.header(revision), fragmentBytes });
  streams.serve(WatchDefinition, WatchDefinition.methods.watch, (stream) => {
    let unsubscribe = (): void => undefined;
    const call = new WatchCall(stream, {
      ...parts,
      encoder,
      caller: guard.callerOf(stream),
      over: () => unsubscribe(),
    });
    unsubscribe = guard.subscribe(stream, (error) => call.end(error));
    return call;
  });
}
