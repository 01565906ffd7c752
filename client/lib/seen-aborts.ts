/** Records the aborts that the application has seen: it has read `aborted` as true, or the signal has ended one of its calls. */
const seen = new WeakSet<object>();

/** `stopped` is the signal, or a task that has seen the stop in a nested callback. */
export function markSeen(stopped: object): void {
  seen.add(stopped);
}

export function wasSeen(stopped: object): boolean {
  return seen.has(stopped);
}

/** Makes each later read of `aborted` count if it returns true, and each `throwIfAborted` that throws. Printing does not count. */
export function observeReads(signal: AbortSignal): void {
  const get = (): boolean => {
    const isAborted = Reflect.get(AbortSignal.prototype, 'aborted', signal);
    if (isAborted) seen.add(signal);
    return isAborted;
  };
  const throwIfAborted = (): void => {
    if (get()) throw signal.reason;
  };
  const print = (): string => `AbortSignal { aborted: ${peekAborted(signal)} }`;
  Object.defineProperties(signal, {
    aborted: { get, configurable: true },
    throwIfAborted: { value: throwIfAborted, configurable: true },
    [Symbol.for('nodejs.util.inspect.custom')]: { value: print, configurable: true },
  });
}

/** Reads `aborted` for a purpose of the SDK that ends no call, so the read does not count. */
export function peekAborted(signal: AbortSignal | undefined): boolean {
  if (signal === undefined || signal === null) return false;
  const hadBeenSeen = seen.has(signal);
  const { aborted } = signal;
  if (!hadBeenSeen) seen.delete(signal);
  return aborted;
}
