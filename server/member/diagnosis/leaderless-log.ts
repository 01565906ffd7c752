/**
 * Periodically logs a warning, with the reason, while there is no leader. Without it, a member that starts without a
 * quorum would log nothing after its startup message, while all its requests fail.
 */
import type { Clock } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import { PeriodicTask } from '../periodic-task.ts';

export interface LeaderlessLogDeps {
  readonly clock: Pick<Clock, 'now' | 'setTimer'>;
  readonly logger: Pick<Logger, 'warn'>;
  /** Explains why there is no leader. Returns undefined if there is one, or an election may still be in progress. */
  readonly leaderlessReason: () => string | undefined;
}

/** Interval between checks for a missing leader. It is much longer than a successful election takes. */
const CHECK_INTERVAL_MS = 10_000;
const REPEAT_MS = 60_000;

export class LeaderlessLog extends PeriodicTask {
  readonly #deps: LeaderlessLogDeps;
  /** When the current outage was last logged. */
  #loggedAt = -Infinity;

  constructor(deps: LeaderlessLogDeps) {
    super(deps.clock, () => CHECK_INTERVAL_MS);
    this.#deps = deps;
  }

  protected check(): void {
    const { clock, logger, leaderlessReason } = this.#deps;
    const reason = leaderlessReason();
    if (reason === undefined) this.#loggedAt = -Infinity;
    else if (clock.now() - this.#loggedAt >= REPEAT_MS) {
      this.#loggedAt = clock.now();
      logger.warn('still no leader', { reason });
    }
  }
}
