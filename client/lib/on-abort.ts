import { markSeen } from './signal-use.ts';

/**
 * The callbacks that share one listener on an AbortSignal. With a listener per call, Node.js would warn of a memory
 * leak at 11 concurrent calls.
 */
interface Waiting {
  readonly callbacks: Set<{ run: () => void; readonly endsCall: boolean }>;
  readonly listener: () => void;
}

const waitingAt = new WeakMap<AbortSignal, Waiting>();
const ignore = (): void => undefined;

/**
 * Calls `callback` when `signal` is aborted, or immediately if it already is. Returns a function that unregisters the
 * callback. Unregistering the last callback also removes the listener from the signal.
 * The callback usually ends a call, so the application that has passed `signal` counts as having seen its abort.
 */
export function onAbort(
  signal: AbortSignal | undefined,
  callback: () => void,
  options?: { readonly endsCall: false },
): () => void {
  // `fetch` also accepts null.
  if (signal === undefined || signal === null) return ignore;
  if (signal.aborted) {
    callback();
    return ignore;
  }
  const waiting = waitingAt.get(signal) ?? listenTo(signal);
  const entry = { run: callback, endsCall: options === undefined };
  waiting.callbacks.add(entry);
  return () => {
    // V8 keeps the discarded tables of a long-lived Set until a full collection, and with them all that `run` refers to.
    entry.run = ignore;
    if (!waiting.callbacks.delete(entry) || waiting.callbacks.size > 0) return;
    signal.removeEventListener('abort', waiting.listener);
    waitingAt.delete(signal);
  };
}

function listenTo(signal: AbortSignal): Waiting {
  if (typeof signal.addEventListener !== 'function') {
    throw new TypeError('signal must be an AbortSignal: pass controller.signal, not the controller');
  }
  const callbacks: Waiting['callbacks'] = new Set();
  const listener = (): void => {
    waitingAt.delete(signal);
    for (const { run, endsCall } of callbacks) {
      if (endsCall) markSeen(signal);
      run();
    }
  };
  const waiting = { callbacks, listener };
  waitingAt.set(signal, waiting);
  signal.addEventListener('abort', listener, { once: true });
  return waiting;
}
