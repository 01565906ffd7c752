/** How the process is: what it takes of the machine, and whether it is too busy. Known before the member has started. */
import { readdir, readFile } from 'node:fs/promises';
import type { LoopDelays } from '../stats/loop-delays.js';
import type { Collections } from './gc-stats.js';
import type { MetricSet } from './metric-set.js';

export function addProcessMetrics(metrics: MetricSet, loopDelays: LoopDelays, collections: Collections): void {
  metrics.gauge('process_resident_memory_bytes', 'Memory that the process has.', () => process.memoryUsage.rss());
  metrics.counter('process_cpu_seconds_total', 'Processor time of the process, user and system.', () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  });
  const startedAt = Date.now() / 1000 - process.uptime();
  metrics.gauge('process_start_time_seconds', 'When the process began, since 1970.', () => startedAt);
  for (const name of ['process_open_fds', 'os_fd_used']) {
    metrics.gauge(name, 'Open files and connections.', openFiles);
  }
  for (const name of ['process_max_fds', 'os_fd_limit']) {
    metrics.gauge(name, 'How many open files and connections the process may have.', openFilesMax);
  }
  metrics.gauge('nodejs_heap_size_used_bytes', 'Memory of JavaScript that is in use.', () => {
    return process.memoryUsage().heapUsed;
  });
  metrics.gauge(
    'quorate_heap_kept_bytes',
    'What the last full garbage collection left in the memory of JavaScript.',
    () => {
      return collections.heap?.usedBytes;
    },
  );
  metrics.gauge('quorate_heap_limit_bytes', 'How much of it there may be: --max-old-space-size of Node.js.', () => {
    return collections.heap?.limitBytes;
  });
  metrics.histogram(
    'quorate_event_loop_delay_seconds',
    'How long work waited because the process was busy.',
    loopDelays.timings.life,
  );
  metrics.histograms('nodejs_gc_duration_seconds', 'How long garbage collections stopped the process.', () =>
    [...collections.durations].map(([kind, durations]) => [{ kind }, durations]),
  );
}

/** Undefined: this system does not tell. */
async function openFiles(): Promise<number | undefined> {
  try {
    return (await readdir('/proc/self/fd')).length;
  } catch {
    return undefined;
  }
}

async function openFilesMax(): Promise<number | undefined> {
  try {
    const [, soft] = /^Max open files\s+(\d+)/m.exec(await readFile('/proc/self/limits', 'utf8')) ?? [];
    return soft === undefined ? undefined : Number(soft);
  } catch {
    return undefined;
  }
}
