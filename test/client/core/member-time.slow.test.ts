/** Tests that the client estimates the member's wall-clock time, even if its own wall clock is wrong. */
import { afterEach, expect, it, vi } from 'vitest';
import { connect } from '../../../client/index.ts';
import { MemberTime } from '../../../client/core/member-time.ts';
import { systemClock } from '../../../client/lib/clock.ts';
import { startServer } from '../../../server/index.ts';
import { systemClock as memberClock } from '../../../server/lib/clock.ts';

const DAY_MS = 86_400_000;

afterEach(() => {
  vi.restoreAllMocks();
});

it('the client estimates the time of a member whose clock is a day behind', async () => {
  vi.spyOn(memberClock, 'wallTime').mockImplementation(() => Date.now() - DAY_MS);
  const published = vi.spyOn(MemberTime.prototype, 'update');
  const server = await startServer({ dataDir: ':memory:' });
  const client = await connect(server, { timeout: 15_000 });
  const before = Date.now() - DAY_MS;
  await client.kv.put('k', 'v');
  const memberTime = published.mock.contexts.at(-1) as MemberTime;
  const time = memberTime.wallTime(systemClock.now());
  expect(time).toBeGreaterThanOrEqual(before);
  // Allow for drift, and for reading the two clocks at different times.
  expect(time).toBeLessThan(Date.now() - DAY_MS + 1_000);
  await client.close();
  await server.stop();
});
