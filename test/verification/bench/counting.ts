/** Benchmarks the CPU time to record the metrics of one call. Every call pays it, even if metrics are never scraped. */
import { systemClock } from '../../../server/lib/clock.ts';
import { HotPrefixes } from '../../../server/stats/hot-prefixes.ts';
import { CallStats } from '../../../server/stats/call-stats.ts';
import { spreadOf } from '../../integration/e2e/figures.ts';

const US_MAX = 0.3;
const CALLS = 500_000;
const ROUNDS = 21;

export function countingReport(): string {
  const stats = new CallStats();
  const prefixes = new HotPrefixes(systemClock);
  // Vary the method: in production, consecutive calls rarely find the same method's counters in the CPU cache.
  const methods = Array.from({ length: 64 }, (_, place) => stats.method(`/bench/${place}`, 'unary'));
  const keys = Array.from({ length: 64 }, (_, place) => `/registry/pods/namespace-${place}/name`);
  stats.onSlow(100, () => undefined);
  const origin = { address: (): string => '' };
  const round = (): number => {
    const before = process.cpuUsage();
    for (let call = 0; call < CALLS; call += 1) {
      const method = methods[(call * 7) % methods.length];
      const begunAt = systemClock.now();
      if (method === undefined) continue;
      method.started += 1;
      prefixes.add(keys[(call * 7) % keys.length] ?? '', true);
      method.end(0, systemClock.now() - begunAt, false, 100, origin);
    }
    const { user, system } = process.cpuUsage(before);
    return (user + system) / CALLS;
  };
  round();
  const { median, min, max } = spreadOf(Array.from({ length: ROUNDS }, round));
  const verdict = median <= US_MAX ? 'reached' : 'MISSED';
  return `${median.toFixed(3)} us (${min.toFixed(3)}-${max.toFixed(3)}) to record the metrics of a call; at most ${US_MAX}: ${verdict}`;
}
