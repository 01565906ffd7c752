/**
 * Records what the application does with a `stopSignal`. It has _used_ the signal once it has read its state, added a listener,
 * or passed it to code that does. It has _seen_ the stop once it has read `aborted` as true, or the signal has ended its SDK call.
 */
const used = new WeakSet<object>();
const seen = new WeakSet<object>();
/** For each task, the checks of the callbacks that are running inside it. */
const nestedChecks = new WeakMap<object, Set<() => boolean>>();
/** The signal that the SDK itself is reading or aborting. */
let unobservedSignal: AbortSignal | undefined;

/** A private field of Node.js. `AbortSignal.any` reads it instead of `aborted`, and adds no listener. */
const STATE = Object.getOwnPropertySymbols(new AbortController().signal).find(
  ({ description }) => description === 'kAborted',
);
const abortedSignals = new WeakSet<AbortSignal>();

/** The properties that replace those of an observed signal. None is enumerable, so that a logger does not read it. */
const OBSERVERS: PropertyDescriptorMap = {
  aborted: {
    get(this: AbortSignal): boolean {
      const isAborted = Reflect.get(AbortSignal.prototype, 'aborted', this);
      if (isAborted && this !== unobservedSignal) seen.add(this);
      return isAborted;
    },
    configurable: true,
  },
  addEventListener: method(function (...args: Parameters<AbortSignal['addEventListener']>): void {
    used.add(this);
    AbortSignal.prototype.addEventListener.apply(this, args);
  }),
  throwIfAborted: method(function (): void {
    if (peekAborted(this) && this.aborted) throw this.reason;
  }),
  [Symbol.for('nodejs.util.inspect.custom')]: method(function (): string {
    return `AbortSignal { aborted: ${peekAborted(this)} }`;
  }),
};

const STATE_OBSERVER: PropertyDescriptor = {
  get(this: AbortSignal): boolean {
    if (this !== unobservedSignal) used.add(this);
    return abortedSignals.has(this);
  },
  set(this: AbortSignal): void {
    abortedSignals.add(this);
  },
  enumerable: false,
};

/** Starts to observe a signal that has not aborted. The SDK must abort it inside `unobserved`. */
export function observeUse(signal: AbortSignal): void {
  Object.defineProperties(signal, OBSERVERS);
  if (STATE !== undefined) Object.defineProperty(signal, STATE, STATE_OBSERVER);
  forgetUse(signal);
}

/** Discards the uses of a signal that the application has not received yet. */
export function forgetUse(signal: AbortSignal): void {
  // On a runtime without the field, a derived signal would go unnoticed. To repeat finished work is the lesser harm.
  if (STATE === undefined) used.add(signal);
  else used.delete(signal);
}

/** Lets a callback's use of its own `stopSignal` count for `task`, which encloses it. Call the result when the callback has ended. */
export function shareUse(task: object, hasUsedStop: () => boolean): () => void {
  const checks = nestedChecks.getOrInsertComputed(task, () => new Set()).add(hasUsedStop);
  return () => {
    checks.delete(hasUsedStop);
    if (hasUsedStop()) used.add(task);
  };
}

export function wasUsed(signalOrTask: object | undefined): boolean {
  if (signalOrTask === undefined) return false;
  const checks = nestedChecks.get(signalOrTask);
  return used.has(signalOrTask) || checks?.values().some((hasUsedStop) => hasUsedStop()) === true;
}

/** For a task, it records that a callback inside that task has seen the stop. */
export function markSeen(signalOrTask: object): void {
  seen.add(signalOrTask);
}

export function wasSeen(signalOrTask: object | undefined): boolean {
  return signalOrTask !== undefined && seen.has(signalOrTask);
}

/** Runs code of the SDK whose synchronous reads of `signal` do not count. */
export function unobserved<Result>(signal: AbortSignal, action: () => Result): Result {
  const outer = unobservedSignal;
  unobservedSignal = signal;
  try {
    return action();
  } finally {
    unobservedSignal = outer;
  }
}

/** Reads `aborted` for a purpose of the SDK that ends no call, so the read does not count. */
export function peekAborted(signal: AbortSignal | undefined): boolean {
  return signal !== undefined && signal !== null && unobserved(signal, () => signal.aborted);
}

function method(value: (this: AbortSignal, ...args: never) => unknown): PropertyDescriptor {
  return { value, configurable: true, writable: true };
}
