const settled = Promise.resolve();

/** Runs `work` in a microtask. Cheaper than queueMicrotask, which allocates several objects per call. */
export function soon(work: () => void): void {
  void settled.then(work);
}
