/** Pipelines the calls of commands that make one call for each of many items. */

/** The most calls in flight. A call's timeout includes its wait behind the others, so the limit must stay low. */
export const CALLS_MAX = 128;
/** The limit for calls that open a connection or may return thousands of keys. */
export const LARGE_CALLS_MAX = 8;

/**
 * Runs `work` for up to `limit` items at once, and returns the results in the order of the items. After a failure, it
 * starts no more work, waits for the work in progress so that the caller can count it, and throws the first error.
 */
export async function pipeline<Item, Result>(
  items: Iterable<Item> | AsyncIterable<Item>,
  limit: number,
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  const errors: unknown[] = [];
  let count = 0;
  const shared = (async function* () {
    for await (const item of items) yield [count++, item] as const;
  })();
  const worker = async (): Promise<void> => {
    for await (const [at, item] of shared) {
      if (errors.length > 0) return;
      await work(item).then(
        (result) => (results[at] = result),
        (error: unknown) => errors.push(error),
      );
    }
  };
  await Promise.all(Array.from({ length: limit }, () => worker().catch((error: unknown) => errors.push(error))));
  if (errors.length > 0) throw errors[0];
  return results;
}
