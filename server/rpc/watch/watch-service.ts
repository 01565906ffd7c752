/** The gRPC service etcdserverpb.Watch. Watchers are served from this member's local state. */
import { WatchDefinition } from '@quorate/proto/etcd/watch.js';
import type { Clock } from '../../lib/clock.js';
import type { Random } from '../../lib/random.js';
import type { CallStats } from '../../stats/call-stats.js';
import type { WatchSource } from '../../member/member.js';
import type { StreamCalls } from '../call/registry.js';
import type { StreamGuard } from '../call/stream-guard.js';
import { WatchEncoder } from './watch-response.js';
import { WatchCall } from './watch-call.js';

export interface WatchServiceOptions {
  readonly streams: StreamCalls;
  readonly source: WatchSource;
  readonly clock: Clock;
  readonly random: Random;
  readonly stats: Pick<CallStats, 'refused'>;
  /** The interval of progress notifications for idle watchers that requested them. Up to 10 % of jitter is added. */
  readonly progressIntervalMs: number;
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
