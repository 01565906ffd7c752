import { expect, it } from 'vitest';
import { cpuTimeMs } from './cpu-time.js';
import { needsLinux } from '../../../harness/requirements.js';

it.runIf(needsLinux())('the CPU time of a process matches process.cpuUsage()', () => {
  const { user, system } = process.cpuUsage();
  const own = (user + system) / 1000;
  const reported = cpuTimeMs(process.pid) ?? 0;
  // The kernel counts in ticks of 10 ms, and this process keeps running between the two readings.
  expect(reported).toBeGreaterThan(own - 50);
  expect(reported).toBeLessThan(own + 1000);
});

it('the CPU time of a nonexistent process is undefined', () => {
  expect(cpuTimeMs(2 ** 30)).toBeUndefined();
});
