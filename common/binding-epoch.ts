/**
 * A leader that can bind a lease to a pair of streams ends its epochs with this mark. The client appends the number of
 * the stream, 1 or 2. Older members forward an epoch unchanged, whereas they would drop a new field.
 */
export const PAIR_MARK = '/';
