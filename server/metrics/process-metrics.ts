/** Process metrics: CPU, memory, file descriptors and event loop delay. They exist before the member has started. */
import { readdir, readFile } from 'node:fs/promises';
import type { LoopDelays } from '../stats/loop-delays.ts';
import type { GcStats } from './gc-stats.ts';
import type { MetricSet } from './metric-set.ts';

export function addProcessMetrics(
  metrics: MetricSet,
  loopDelays: LoopDelays,
  collections: GcStats,
  heapLimitBytes: number,
): void {
  metrics.gauge('process_resident_memory_bytes', 'Resident memory size.', () => process.memoryUsage.rss());
  metrics.counter('process_cpu_seconds_total', 'User and system CPU time.', () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  });
  const startedAt = Date.now() / 1000 - process.uptime();
  metrics.gauge('process_start_time_seconds', 'Start of the process, in Unix time.', () => startedAt);
  for (const name of ['process_open_fds', 'os_fd_used']) {
    metrics.gauge(name, 'Open file descriptors.', openFiles);
  }
  for (const name of ['process_max_fds', 'os_fd_limit']) {
    metrics.gauge(name, 'Maximum number of open file descriptors.', openFilesMax);
  }
  metrics.gauge('nodejs_heap_size_used_bytes', 'V8 heap in use.', () => process.memoryUsage().heapUsed);
  metrics.gauge(
    'quorate_heap_kept_bytes',
    'V8 heap in use after the last full garbage collection.',
    () => collections.keptBytes,
  );
  metrics.gauge(
    'quorate_heap_limit_bytes',
    'V8 old-generation heap limit (--max-old-space-size).',
    () => heapLimitBytes,
  );
  metrics.histogram('quorate_event_loop_delay_seconds', 'Event loop delay.', loopDelays.timings.lifetime);
  metrics.histograms('nodejs_gc_duration_seconds', 'Garbage collection pauses, by kind.', () =>
    [...collections.durations].map(([kind, durations]) => [{ kind }, durations]),
  );
}

/** Returns the number of open file descriptors, or undefined on a system without /proc. */
async function openFiles(): Promise<number | undefined> {
  const files = await readdir('/proc/self/fd').catch(() => undefined);
  return files?.length;
}

async function openFilesMax(): Promise<number | undefined> {
  const limits = await readFile('/proc/self/limits', 'utf8').catch(() => '');
  const [, soft] = /^Max open files\s+(\d+)/m.exec(limits) ?? [];
  return soft === undefined ? undefined : Number(soft);
}
