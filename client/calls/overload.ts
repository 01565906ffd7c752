/** Reports the calls that an overloaded client drops. */
import { channel } from 'node:diagnostics_channel';
import type { LoadControl } from '../core/load-control.js';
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

/** Counts a dropped call, and returns the detail of its error. */
export function reportDrop({ logger, stats }: Pick<OverloadDeps, 'logger' | 'stats'>, now: number): string {
  stats.dropped += 1;
  if (drops.hasSubscribers) drops.publish({});
  warnEveryMinute(logger, now, WARNING);
  return DETAIL;
}
