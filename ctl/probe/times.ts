/** Latency percentiles. */
import { formatDuration } from '../core/duration.ts';

export interface Times {
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
}

export function summarizeLatencies(took: readonly number[]): Times {
  const sorted = Float64Array.from(took).sort();
  const at = (share: number): number => sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)] ?? 0;
  return { p50Ms: at(0.5), p99Ms: at(0.99), maxMs: at(1) };
}

export function timesText({ p50Ms, p99Ms, maxMs }: Times): string {
  return `p50 ${formatDuration(p50Ms)}, p99 ${formatDuration(p99Ms)}, max ${formatDuration(maxMs)}`;
}
