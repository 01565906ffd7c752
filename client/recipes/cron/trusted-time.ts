/**
 * The clock for scheduling: the earlier of the local wall clock and a member's. Otherwise a machine whose clock is a
 * day ahead would claim tomorrow's runs today, and they would not run tomorrow.
 */
import type { CronDeps } from './cron-deps.ts';

/** A larger clock skew to the member logs a warning. It is also the longest wait of `clusterCron` for a due time. */
export const SKEW_MS_MAX = 300_000;

export class TrustedTime {
  readonly #deps: Pick<CronDeps, 'clock' | 'memberTime' | 'logger'>;
  #isSkewed = false;

  constructor(deps: Pick<CronDeps, 'clock' | 'memberTime' | 'logger'>) {
    this.#deps = deps;
  }

  now(): number {
    const { clock, memberTime, logger } = this.#deps;
    const own = clock.wallTime();
    const member = memberTime() ?? own;
    const skewMs = Math.abs(own - member);
    if (skewMs > SKEW_MS_MAX && !this.#isSkewed) {
      const seconds = Math.round(skewMs / 1_000);
      const which = own > member ? 'ahead of' : 'behind';
      logger.warn(
        `the clock of this machine is ${seconds} s ${which} that of the cluster: schedules follow the clock that is behind`,
      );
    }
    this.#isSkewed = skewMs > SKEW_MS_MAX;
    return Math.min(own, member);
  }
}
