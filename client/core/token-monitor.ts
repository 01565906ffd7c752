/** Logs an error when a client's fencing tokens go back, because the cluster has lost data. */
import type { Logger } from '../lib/logger.ts';

export class TokenMonitor {
  readonly #logger: Pick<Logger, 'error'>;
  /** The highest token of any lock. All locks share one counter. The object is replaced after each error. */
  #locks = { highest: 0 };
  /** The highest token of any job or partition. These tokens are revisions. */
  #highestRevision = 0;

  constructor(logger: Pick<Logger, 'error'>) {
    this.#logger = logger;
  }

  /**
   * Returns the check for the token of a lock request that is about to be sent. Responses can arrive in any order, so
   * the token must exceed only those that the client has received by now.
   */
  expectGrant(): (token: number) => void {
    const locks = this.#locks;
    const floor = locks.highest;
    return (token) => {
      locks.highest = Math.max(locks.highest, token);
      if (token > floor || locks !== this.#locks) return;
      this.#locks = { highest: token };
      this.#report('locks', floor, token);
    };
  }

  /** Records the token of a job or partition. */
  assigned(token: number): void {
    this.#highestRevision = Math.max(this.#highestRevision, token);
  }

  /** Checks the current revision of a cluster whose history was replaced. */
  historyReplaced(revision: number): void {
    if (revision < this.#highestRevision) this.#report('jobs and partitions', this.#highestRevision, revision);
    this.#highestRevision = 0;
  }

  #report(subject: string, from: number, to: number): void {
    this.#logger.error(
      `the fencing tokens of ${subject} went back from ${from} to ${to}: the cluster has lost data or was replaced, so fences ` +
        'can reject new holders and accept old ones. To continue above the old tokens, take a backup and restore it with ' +
        '`quorate restore`. Alternatively, stop all old holders and switch to new fence names',
    );
  }
}
