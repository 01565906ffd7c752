/**
 * Returns CLOCK_MONOTONIC in ms. Unlike `performance.now()`, which counts from the start of each process, its values
 * are comparable across processes.
 */
export const monotonicMs = (): number => Number(process.hrtime.bigint()) / 1e6;
