/**
 * Wraps a generator so that `return()` also works while `next()` is pending. A plain generator queues `return()` behind
 * that `next()`, which may never resolve. `end` must make the pending `next()` resolve.
 */
export function closableIterator<Item>(
  generator: AsyncGenerator<Item, void, undefined>,
  end: () => void,
): AsyncIterableIterator<Item> {
  return {
    next: () => generator.next(),
    return: () => {
      end();
      return generator.return();
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
}
