/** etcdserverpb.Watch: streams of watchers on this member's own state. */
import { WatchDefinition } from '@quorate/proto/etcd/watch.js';
import type { Clock } from '../../lib/clock.js';
import type { Random } from '../../lib/random.js';
import type { CallStats } from '../../stats/call-stats.js';
import type { WatchSource } from '../../member/member.js';
import type { StreamCalls } from '../call/registry.js';
import type { StreamEnds } from '../call/stream-ends.js';
import { WatchEncoder } from './watch-answer.js';
import { WatchCall } from './watch-call.js';

export interface WatchServiceOptions {
  readonly streams: StreamCalls;
  readonly source: WatchSource;
  readonly clock: Clock;
  readonly random: Random;
  readonly measures: Pick<CallStats, 'refused'>;
  /** After this long without an event a watcher that asked for it is told its progress; up to a tenth is added. */
  readonly progressIntervalMs: number;
  readonly ends: StreamEnds;
  /** A message of this size is split where the watcher allows it. */
  readonly fragmentBytes: number;
}

export function serveWatches({ streams, ends, fragmentBytes, ...parts }: WatchServiceOptions): void {
  const encoder = new WatchEncoder({ headerAt: (revision) => parts.source.header(revision), fragmentBytes });
  streams.serve(WatchDefinition, WatchDefinition.methods.watch, (stream) => {
    let unsubscribe = (): void => undefined;
    const call = new WatchCall(stream, { ...parts, encoder, caller: ends.callerOf(stream), over: () => unsubscribe() });
    unsubscribe = ends.attend(stream, (error) => call.end(error));
    return call;
  });
}
