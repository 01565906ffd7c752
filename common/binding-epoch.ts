/**
 * A leader that can bind a lease to a pair of streams ends its epochs with this mark. The client appends the number of
 * the stream, 1 or 2.
 */
export const PAIR_MARK = '/';

/**
 * Part of the epoch of a lease with an outage grace, if the leader ends that lease early only with a witness. Without that
 * promise, any disconnect could end the lease, so the client binds such a lease only to an epoch with this mark.
 */
export const WITNESS_MARK = 'w';

/**
 * A witness must respond at least this long after a disconnect. The client of a lease with an outage grace relies on that
 * time after each renewal, so a later leader must not shorten it for epochs with `WITNESS_MARK`.
 */
export const WITNESS_DELAY_MS = 1_000;
