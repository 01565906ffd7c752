/** Reports the calls that an overloaded client drops. */
import { channel } from 'node:diagnostics_channel';
import type { LoadControl } from '../core/load-control.js';
import { QuorateError } from '../core/quorate-error.js';
import type { Clock } from '../lib/clock.js';
import { type Logger, warnEveryMinute } from '../lib/logger.js';
import type { CallerStats } from './caller.js';

export interface OverloadDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly stats: Pick<CallerStats, 'dropped'>;
  readonly load: LoadControl;
}

const DETAIL = 'the call was dropped without being sent, because the client makes more calls than can finish in time';
const WARNING =
  'overload: this client makes more calls than it and the cluster can finish within their timeouts, so it rejects some ' +
  'with DEADLINE_EXCEEDED without sending them. client.stats().dropped counts them';
const drops = channel('quorate:drop');

/** Counts a dropped call, and returns its error. That has no stack, which would cost more than the rest of the drop. */
export function dropError({ clock, logger, stats }: OverloadDeps, timeoutReason?: 'unreachable'): QuorateError {
  stats.dropped += 1;
  if (drops.hasSubscribers) drops.publish({});
  warnEveryMinute(logger, clock.now(), WARNING);
  const { stackTraceLimit } = Error;
  // Unlike an assignment, this does not throw under `--frozen-intrinsics`.
  Reflect.set(Error, 'stackTraceLimit', 0);
  const facts = { detail: DETAIL, outcome: 'notApplied', retryable: true, timeoutReason } as const;
  const error = new QuorateError('DEADLINE_EXCEEDED', facts);
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  return error;
}
