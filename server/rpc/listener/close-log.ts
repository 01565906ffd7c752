import type { Socket } from 'node:net';
import type { Clock } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import { LogThrottle } from '../../lib/log-throttle.ts';

/** Minimum time between two warnings about the same host and error code. */
const LOG_INTERVAL_MS = 60_000;

export type RemoteAddress = Pick<Socket, 'remoteAddress' | 'remotePort'>;

/** Rate-limited warnings about connections that the member closes for a limit or a protocol error. */
export class CloseLog {
  readonly #logger: Logger | undefined;
  readonly #rate: LogThrottle;

  constructor(clock: Pick<Clock, 'now'>, logger: Logger | undefined) {
    this.#logger = logger;
    this.#rate = new LogThrottle(clock, LOG_INTERVAL_MS);
  }

  warn({ remoteAddress, remotePort }: RemoteAddress, code: number | string, reason: string): void {
    if (!this.#rate.isDue(`${remoteAddress} ${code}`)) return;
    this.#logger?.warn('connection closed', { caller: `${remoteAddress}:${remotePort}`, reason });
  }
}
