import { expect, it } from 'vitest';
import { processorMs } from './processor-time.js';

it.runIf(process.platform === 'linux')('the CPU time of a process matches process.cpuUsage()', () => {
  const { user, system } = process.cpuUsage();
  const own = (user + system) / 1000;
  const told = processorMs(process.pid) ?? 0;
  // The kernel counts in ticks of 10 ms, and this process keeps running between the two readings.
  expect(told).toBeGreaterThan(own - 50);
  expect(told).toBeLessThan(own + 1000);
});

it('the CPU time of a nonexistent process is undefined', () => {
  expect(processorMs(2 ** 30)).toBeUndefined();
});
