/** The SDK stores a lock under a full name: the client's namespace, then `KIND/NAME`. */

/** The kinds of lock that an application names itself. Schedules, feeds and `once` acquire theirs internally. */
export const APPLICATION_KINDS = ['mutex', 'rwLock', 'semaphore', 'election'] as const;

/** Starts the ID of each acquire request of the REST API. */
export const REST_ATTEMPT_PREFIX = 'rest-';

/**
 * Returns whether a request has `name` only as an alias, which lists omit. The REST API of 0.10.0 acquires `NAME`
 * together with `mutex/NAME`, and stored holders keep both names.
 */
export function isRestAlias(
  name: string,
  { attempt, names }: { readonly attempt: string; readonly names: readonly string[] },
): boolean {
  return attempt.startsWith(REST_ATTEMPT_PREFIX) && names.includes(`mutex/${name}`);
}

/** Returns whether `text` has the form of a full name, such as `orders/mutex/stock`, and unlike `selection/stock`. */
export function looksLikeFullName(text: string, kinds: readonly string[] = APPLICATION_KINDS): boolean {
  return new RegExp(`(?:^|[/:.])(?:${kinds.join('|')})/.`, 's').test(text);
}
