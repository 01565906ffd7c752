/** Records the aborts that the application has seen: it has read `aborted` as true, or the signal has ended one of its calls. */
const seen = new WeakSet<AbortSignal>();

export function markSeen(signal: AbortSignal): void {
  seen.add(signal);
}

export function wasSeen(signal: AbortSignal): boolean {
  return seen.has(signal);
}

/** Makes each later read of `aborted` count if it returns true. */
export function observeReads(signal: AbortSignal): void {
  const get = (): boolean => {
    const isAborted = Reflect.get(AbortSignal.prototype, 'aborted', signal);
    if (isAborted) seen.add(signal);
    return isAborted;
  };
  Object.defineProperty(signal, 'aborted', { get, configurable: true });
}

/** Reads `aborted` for a purpose of the SDK that ends no call, so the read does not count. */
export function peekAborted(signal: AbortSignal | undefined): boolean {
  if (signal === undefined || signal === null) return false;
  const hadBeenSeen = seen.has(signal);
  const { aborted } = signal;
  if (!hadBeenSeen) seen.delete(signal);
  return aborted;
}
