/** Durations and rates in load shedding are noisy, so small differences between them are ignored. */
const MARGIN = 1.125;

/** Returns whether `value` is greater than `reference` by more than the noise of a measurement. */
export function clearlyExceeds(value: number, reference: number): boolean {
  return value > reference * MARGIN;
}
