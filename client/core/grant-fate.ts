/** The life of one held lock, as a table. `Grant` reports the events and performs the effects. */

/**
 * - `held`: the client knows of no loss.
 * - `suspect`: a release or transaction was refused, so the lock is not cached.
 * - `committing`, `releasing`: a transaction with `releaseOp`, or a release request, has no result yet.
 * - `committingGone`, `releasingGone`: the cluster has also reported the lock as gone. Only the result shows why.
 * - `committingExpired`: the lease has ended, which aborts the signals. The transaction may still have come first.
 * - `released`: the lock was held until its holder gave it up. Only this state lets a call succeed.
 * - `unproven`: the holder gave the lock up, and the client cannot show that it was held until then.
 * - `lost`, `evicted`: the lock ended under its holder. `evicted` means that its lease seemed alive.
 */
export type Fate = 'held' | 'suspect' | PendingFate | FinalFate;
type PendingFate = 'committing' | 'committingGone' | 'committingExpired' | 'releasing' | 'releasingGone';
type FinalFate = 'released' | 'unproven' | 'lost' | 'evicted';

/**
 * - `gone`: the cluster reports that it no longer has the lock.
 * - `leaseEnded`: the lease has ended, and proves no release.
 * - `forfeit`: the callback has stalled or overrun its `stopTimeout`, or the cluster has the request without its token.
 * - `commit`, `release`: the holder gives the lock up. `cache`: its lease proves it, and the client takes it over, either
 *   for reuse or for a release that the holder does not wait for.
 * - Their results: `confirmed`; `absent`, if the cluster did not have the lock; `refused`, if nothing was released;
 *   `guarded`, if a transaction only required the lock; and without a response, `provedByLease` or `unanswered`.
 */
export type FateEvent =
  | ('gone' | 'leaseEnded' | 'forfeit' | 'commit' | 'release' | 'cache')
  | ('confirmed' | 'absent' | 'refused' | 'guarded' | 'provedByLease' | 'unanswered');

/**
 * The end of the lock's request: it is `gone` from the cluster or ends with its lease, stays `cached`, or is released
 * in the background, either `now` or `afterDelay`. `afterDelay` also aborts the signals, because the holder may be working.
 */
export type Cleanup = 'gone' | 'cached' | 'now' | 'afterDelay';

export type Transition = readonly [next: Exclude<Fate, FinalFate>] | readonly [next: FinalFate, cleanup: Cleanup];

type Row = { readonly [Event in FateEvent]?: Transition };

/** An event that a row lacks changes nothing. The final states have no row. */
export const TRANSITIONS: { readonly [State in Fate]?: Row } = {
  held: {
    gone: ['evicted', 'gone'],
    leaseEnded: ['lost', 'gone'],
    forfeit: ['lost', 'afterDelay'],
    commit: ['committing'],
    release: ['releasing'],
    cache: ['released', 'cached'],
  },
  suspect: {
    gone: ['evicted', 'gone'],
    leaseEnded: ['lost', 'gone'],
    forfeit: ['lost', 'afterDelay'],
    commit: ['committing'],
    release: ['releasing'],
  },
  committing: {
    gone: ['committingGone'],
    leaseEnded: ['committingExpired'],
    forfeit: ['lost', 'afterDelay'],
    confirmed: ['released', 'gone'],
    refused: ['suspect'],
    guarded: ['held'],
    provedByLease: ['released', 'afterDelay'],
    unanswered: ['unproven', 'afterDelay'],
  },
  committingGone: {
    leaseEnded: ['committingExpired'],
    forfeit: ['lost', 'gone'],
    confirmed: ['released', 'gone'],
    refused: ['evicted', 'gone'],
    guarded: ['evicted', 'gone'],
    provedByLease: ['unproven', 'afterDelay'],
    unanswered: ['unproven', 'afterDelay'],
  },
  committingExpired: {
    confirmed: ['released', 'gone'],
    refused: ['lost', 'gone'],
    guarded: ['lost', 'gone'],
    provedByLease: ['lost', 'gone'],
    unanswered: ['lost', 'gone'],
  },
  releasing: {
    gone: ['releasingGone'],
    leaseEnded: ['lost', 'gone'],
    confirmed: ['released', 'gone'],
    absent: ['evicted', 'gone'],
    refused: ['suspect'],
    provedByLease: ['released', 'now'],
    unanswered: ['unproven', 'now'],
  },
  releasingGone: {
    leaseEnded: ['lost', 'gone'],
    confirmed: ['released', 'gone'],
    absent: ['evicted', 'gone'],
    refused: ['evicted', 'gone'],
    provedByLease: ['unproven', 'gone'],
    unanswered: ['unproven', 'gone'],
  },
};

export function transition(fate: Fate, event: FateEvent): Transition | undefined {
  return TRANSITIONS[fate]?.[event];
}
