/**
 * Keeps V8's young generation in proportion to a small heap. `--max-old-space-size` does not shrink it, and V8 runs full
 * garbage collections without a break while a semi-space exceeds half of the free heap. That triples the CPU time
 * of a member with a half-full heap of 96 MiB.
 */
import { PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8';
import { nodeOptions, SEMI_SPACES } from './heap-limit.ts';

/** The largest semi-space as a fraction of the heap limit. A member at its alarm level has a fifth of the heap free. */
const SEMI_SPACE_SHARE_MAX = 1 / 16;
/** V8's default for `--semi-space-growth-factor`. */
const GROWTH_FACTOR = 2;

/**
 * Limits the young generation of this process. V8 reads `--max-semi-space-size` only at startup, so this function
 * disables growth at the limit instead, and enables it again after V8 has shrunk the young generation.
 */
export function limitYoungGeneration(heapBytes: number): void {
  const semiBytesMax = heapBytes * SEMI_SPACE_SHARE_MAX;
  // V8's own limit is small enough for a large heap.
  if (getHeapStatistics().heap_size_limit - heapBytes <= SEMI_SPACES * semiBytesMax) return;
  // An operator's own setting takes precedence.
  if (/--(m(in|ax)[-_])?semi[-_]space/.test(nodeOptions())) return;
  let factor = GROWTH_FACTOR;
  new PerformanceObserver(() => {
    const next = GROWTH_FACTOR * semiSpaceBytes() > semiBytesMax ? 1 : GROWTH_FACTOR;
    if (next !== factor) setFlagsFromString(`--semi-space-growth-factor=${next}`);
    factor = next;
  }).observe({ entryTypes: ['gc'] });
}

function semiSpaceBytes(): number {
  const space = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space');
  return space === undefined ? 0 : space.space_used_size + space.space_available_size;
}
