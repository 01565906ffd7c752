interface Waiter<T> {
  resolve(value: T): void;
  reject(error: unknown): void;
}

/** The target of one pair of promise handlers. */
interface Slot {
  waiter: Waiter<unknown> | undefined;
  isSettled: boolean;
}

/** The slots of each pending promise whose waiters have left. */
const freeSlots = new WeakMap<Promise<unknown>, Slot[]>();

/**
 * Passes the result of `work` to `waiter`, and returns a function, to be called once, that removes the waiter. A handler
 * cannot be removed from a promise, so the next waiter reuses it. Otherwise a promise that is pending throughout an
 * outage would keep every call that has timed out on it.
 */
export function onSettled<T>(work: Promise<T>, waiter: Waiter<T>): () => void {
  const slot = freeSlots.get(work)?.pop() ?? attachSlot(work);
  slot.waiter = waiter;
  return () => {
    slot.waiter = undefined;
    if (slot.isSettled) return;
    const free = freeSlots.get(work) ?? [];
    free.push(slot);
    freeSlots.set(work, free);
  };
}

function attachSlot(work: Promise<unknown>): Slot {
  const slot: Slot = { waiter: undefined, isSettled: false };
  const settle = (): Slot['waiter'] => {
    slot.isSettled = true;
    freeSlots.delete(work);
    return slot.waiter;
  };
  work.then(
    (value) => settle()?.resolve(value),
    (error: unknown) => settle()?.reject(error),
  );
  return slot;
}
